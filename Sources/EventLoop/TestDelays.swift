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

  /// Returns the seconds for which a service's first new copy must last. Nearly every test of a service would wait for
  /// them, so they have a variable of their own.
  package static func trial(_ seconds: Int) -> Int {
    #if DEBUG
      if let given = getenv("HERO_TEST_TRIAL_SECONDS").flatMap({ Int(String(cString: $0)) }) { return given }
    #endif
    return capped(seconds)
  }
}
