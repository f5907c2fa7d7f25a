import Glibc
import TestKit

/// A library that stands before the C library in one process (ld.so(8), `LD_PRELOAD`), and has functions fail while a test
/// says so: for what a test must not take from the whole machine.
struct RefusingLibrary {
  private let directory = TemporaryDirectory()

  /// `nil` where there is none.
  static let compiler: String? = {
    let paths: [String] = ["/usr/bin/cc", "/usr/bin/clang", "/opt/swift/usr/bin/clang"]
    return paths.first { access($0, X_OK) == 0 }
  }()

  /// - Returns: its path.
  func build() throws -> String {
    let path = directory.path
    directory.write(
      """
      #define _GNU_SOURCE
      #include <dlfcn.h>
      #include <errno.h>
      #include <stdio.h>
      #include <sys/types.h>
      static int refusal(const char *function) {
        int code = 0, before = errno;
        char path[512];
        snprintf(path, sizeof path, "\(path)/%s", function);
        FILE *file = fopen(path, "re");
        if (file) {
          if (fscanf(file, "%d", &code) != 1) code = 0;
          fclose(file);
        }
        errno = before;
        return code;
      }
      #define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
      int memfd_create(const char *, unsigned);
      int mkdirat(int, const char *, mode_t);
      int memfd_create(const char *name, unsigned flags) {
        int code = refusal("memfd_create");
        return code ? (errno = code, -1) : NEXT(memfd_create)(name, flags);
      }
      int mkdirat(int parent, const char *name, mode_t mode) {
        int code = refusal("mkdirat");
        return code ? (errno = code, -1) : NEXT(mkdirat)(parent, name, mode);
      }
      int clone(int (*function)(void *), void *stack, int flags, void *argument) {
        int code = refusal("clone");
        return code ? (errno = code, -1) : NEXT(clone)(function, stack, flags, argument);
      }

      """, to: "refusing.c")
    let status = system("\(Self.compiler!) -shared -fPIC -o '\(path)/refusing.so' '\(path)/refusing.c'")
    struct NotBuilt: Error { let status: Int32 }
    guard status == 0 else { throw NotBuilt(status: status) }
    return "\(path)/refusing.so"
  }

  /// - Parameter code: errno(3); `nil` to let it work again.
  func refuse(_ function: String, _ code: Int32?) {
    guard let code else {
      unlink("\(directory.path)/\(function)")
      return
    }
    // At once, so that nobody reads a part.
    directory.write("\(code)", to: "next")
    rename("\(directory.path)/next", "\(directory.path)/\(function)")
  }
}
