import ArgumentParser
import Commands
import Glibc
import NodeSettings
import Shell
import Supervisor
import Terminal

/// The program's entry point. swift-argument-parser parses the command line, but this type runs the command and handles
/// its errors, so that the exit codes are those of `ExitStatus`.
@main
enum EntryPoint {
  static func main() async {
    honorStopSignalsAsInit()
    openStandardStreams()
    do {
      let arguments = try ProgramArguments.read()
      // A node starts this same binary as its guard (`GuardProcess`). Check for that before anything else is
      // initialized, so that the guard uses little memory.
      if arguments.count == 2, arguments[0] == GuardProcess.argument { return GuardProcess.run(instance: arguments[1]) }
      if arguments.count == 2, arguments[0] == LoadedCode.argument {
        let code = try FileBytes.readAll(STDIN_FILENO, named: "standard input")
        return StandardStreams.out(LoadedCode.guarded(code, copy: Int(arguments[1])))
      }
      try ProgramArguments.checkEnvironment()
      var command = try await HeroSupervisor.command(from: arguments)
      if var asynchronous = command as? any AsyncParsableCommand {
        try await asynchronous.run()
      } else {
        try command.run()
      }
    } catch {
      end(error)
    }
  }

  /// The kernel drops a signal to PID 1 that has no handler (pid_namespaces(7)), so a container could not be stopped
  /// until a command installs its own. The exit status is the one that a shell reports for the signal.
  private nonisolated static func honorStopSignalsAsInit() {
    guard getpid() == 1 else { return }
    for number in [SIGTERM, SIGINT] { _ = signal(number) { _exit(128 + $0) } }
  }

  /// Opens `/dev/null` for each standard stream that the parent closed. Otherwise the next file or pipe would reuse the
  /// descriptor and receive the stream's output. Standard output is opened read-only, so that printing fails with an
  /// error instead of silently losing the output.
  private static func openStandardStreams() {
    for descriptor in [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO] where fcntl(descriptor, F_GETFD) < 0 {
      // open(2) returns the lowest free descriptor, which is this one.
      _ = open("/dev/null", descriptor == STDOUT_FILENO ? O_RDONLY : O_RDWR)
    }
  }

  /// Says what went wrong, or prints what was asked for (`--help`, `--version`), and ends the program.
  private static func end(_ error: any Error) -> Never {
    if let failure = error as? CommandFailure {
      // The journal files each line that begins with <3> as an error.
      let prefix = StandardStreams.errorIsJournal ? "<3>" : ""
      let lines = failure.rendered.utf8.split(separator: 0x0A, omittingEmptySubsequences: false).dropLast()
      StandardStreams.error(lines.flatMap { Array(prefix.utf8) + $0 + [0x0A] })
      exit(failure.status.rawValue)
    }
    let code = HeroSupervisor.exitCode(for: error)
    let message = HeroSupervisor.fullMessage(for: error)
    if code.isSuccess {
      StandardStreams.out(message + "\n")
      exit(ExitStatus.success.rawValue)
    }
    if !message.isEmpty {
      let prefix = "Error: "
      StandardStreams.error(
        "hero-supervisor: \(message.hasPrefix(prefix) ? String(message.dropFirst(prefix.count)) : message)\n")
    }
    exit(code == .validationFailure ? ExitStatus.usage.rawValue : code.rawValue)
  }
}
