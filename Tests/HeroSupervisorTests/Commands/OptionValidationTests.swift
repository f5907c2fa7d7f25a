import Testing

@testable import ArgumentParser

@Suite struct OptionValidationTests {
  struct Valid: ParsableArguments { @Flag(name: .short) var quiet = false }

  struct Ambiguous: ParsableArguments {
    @OptionGroup var valid: Valid
    @Flag(name: .short) var quick = false
  }

  @Test func `the debug build skips only the option groups that it has found valid`() throws {
    for _ in 1...2 {
      try Valid._validate(parent: nil)
      #expect(throws: ParsableArgumentsValidationError.self) { try Ambiguous._validate(parent: nil) }
    }
  }
}
