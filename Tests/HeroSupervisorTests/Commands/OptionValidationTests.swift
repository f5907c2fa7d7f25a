import Glibc
import Synchronization
import Testing

@testable import ArgumentParser

@Suite(.serialized) final class OptionValidationTests {
  private let variable = "HERO_TEST_VALIDATE_COMMANDS"

  init() { setenv(variable, "1", 1) }
  deinit { unsetenv(variable) }

  struct Valid: ParsableArguments { @Flag(name: .short) var quiet = false }

  struct Ambiguous: ParsableArguments {
    @OptionGroup var valid: Valid
    @Flag(name: .short) var quick = false
  }

  struct Counted: ParsableArguments {
    static let instances = Atomic(0)

    init() { Self.instances.add(1, ordering: .relaxed) }
  }

  @Test func `the debug build validates an option group once`() throws {
    try Counted._validate(parent: nil)
    let instances = Counted.instances.load(ordering: .relaxed)
    try Counted._validate(parent: nil)
    #expect(instances > 0 && Counted.instances.load(ordering: .relaxed) == instances)
  }

  @Test func `the debug build skips only the option groups that it has found valid`() throws {
    for _ in 1...2 {
      try Valid._validate(parent: nil)
      #expect(throws: ParsableArgumentsValidationError.self) { try Ambiguous._validate(parent: nil) }
    }
  }

  @Test func `the debug build validates only on request`() throws {
    unsetenv(variable)
    try Ambiguous._validate(parent: nil)
    setenv(variable, "1", 1)
    #expect(throws: ParsableArgumentsValidationError.self) { try Ambiguous._validate(parent: nil) }
  }
}
