import CLibPQ

/// libpq, loaded on first use. It brings 19 more libraries with it, which the command line, the guard process and a node
/// with SQLite would otherwise have to map and relocate at each start.
public enum ClientLibrary {
  fileprivate static let loaded: (functions: hero_libpq, error: String?) = {
    var functions = hero_libpq()
    let error = hero_libpq_load(&functions).map { String(cString: $0) }
    return (functions, error)
  }()

  /// Why libpq cannot be loaded; `nil` if it can. The first access loads it.
  public static var problem: String? {
    loaded.error.map {
      "libpq 14 or later (Debian, Ubuntu: libpq5; RHEL 9: libpq5 from PostgreSQL's repository) cannot be loaded: \($0)"
    }
  }

  /// The major version. Read it only if `problem` is `nil`.
  static var version: Int { Int(libpq.libVersion()) / 10_000 }
}

/// The functions of libpq: `libpq.status` is `PQstatus`. Call them only if `ClientLibrary.problem` is `nil`.
///
/// An incremental build does not notice a change to the list in `shim.h`, so touch every file that uses `libpq`.
let libpq = ClientLibrary.loaded.functions
