import Glibc

/// Spares the tests of whole nodes a wait for fixed delays. Optimised builds ignore the variable.
package enum TestDelays {
  /// Returns `seconds`, or `HERO_TEST_DELAY_SECONDS` if that is less.
  package static func capped(_ seconds: Int) -> Int {
    #if DEBUG
      if let limit = getenv("HERO_TEST_DELAY_SECONDS").flatMap({ Int(String(cString: $0)) }) {
        return min(seconds, limit)
      }
    #endif
    return seconds
  }
}
