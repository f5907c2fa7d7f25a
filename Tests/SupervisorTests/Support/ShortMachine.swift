import Glibc
import JobFixtures
import Supervisor

@testable import Execution

/// A machine that cannot start jobs while a test says so, and finds that out late: a launcher before the launcher, which
/// reports that there was no room for a process.
struct ShortMachine {
  private let directory = ScratchDirectory()
  var path: String { directory.path }

  /// - Throws: when the built launcher is not there.
  init() throws {
    let real = try Launcher().path
    // The report is that of an order (launcher.h): step 2, start a process, and error 11, EAGAIN.
    let script = """
      #!/bin/sh
      if [ -e '\(path)/short' ]; then
        /bin/sleep 0.2
        until [ -e '\(path)/fails' ]; do /bin/sleep 0.01; done
        printf '\\002\\0\\0\\0\\0\\0\\0\\0\\013' |
          /bin/dd of=/proc/self/fd/3 bs=1 seek=\(LaunchOrder.reportOffset) conv=notrunc status=none
        exit 126
      fi
      : > '\(path)/launched'
      exec '\(real)' "$@"

      """
    let file = open("\(path)/launcher", O_CREAT | O_WRONLY | O_CLOEXEC, 0o755)
    precondition(write(file, script, script.utf8.count) == script.utf8.count, "cannot write a launcher: \(errno)")
    close(file)
  }

  func launcher() throws -> Launcher { try Launcher(path: "\(path)/launcher") }

  /// `short`: nothing starts. `fails`: who has tried finds out.
  func set(_ name: String, _ isSet: Bool) {
    guard isSet else {
      unlink("\(path)/\(name)")
      return
    }
    close(open("\(path)/\(name)", O_CREAT | O_WRONLY | O_CLOEXEC, 0o600))
  }

  func has(_ name: String) -> Bool { access("\(path)/\(name)", F_OK) == 0 }
}
