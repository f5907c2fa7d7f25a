import ArgumentParser
import Glibc
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor manual`: writes the manual pages, for `make install`.
struct ManualCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "manual", abstract: "Write the manual pages.",
    discussion: """
      EXAMPLES
        hero-supervisor manual /usr/local/share/man/man1
      """, shouldDisplay: false)

  @Argument(help: "An existing directory to write them to.", completion: .directory) var directory: String

  func run() throws {
    let help = try JSON.parse(HeroSupervisor._dumpHelp())
    // The first ten characters of a timestamp are its date, YYYY-MM-DD.
    for page in ManualPage.all(of: help, date: String("\(Timestamp.now)".prefix(10))) {
      let path = "\(directory)/\(page.name).1"
      guard let file = fopen(path, "we") else {
        throw CommandFailure.failed("cannot write \(path): \(errorText(errno))")
      }
      let isWritten = fputs(page.text, file) >= 0
      guard fclose(file) == 0, isWritten else {
        throw CommandFailure.failed("cannot write \(path): \(errorText(errno))")
      }
    }
  }
}
