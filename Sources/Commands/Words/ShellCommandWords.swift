import ArgumentParser
import ExactText

/// A command that takes several words after `--` as one shell command.
protocol TakesShellCommand: ParsableCommand {
  /// The script argument, if the shell will run it.
  var shellScript: String? { get }
}

extension JobRun: TakesShellCommand {
  var shellScript: String? { several.resume ? nil : script(basics.payload, for: flags.executor) }
}

extension JobSubmit: TakesShellCommand {
  var shellScript: String? { several.resume ? nil : script(basics.payload, for: flags.executor) }
}

extension JobCreate: TakesShellCommand {
  var shellScript: String? { script(basics.payload, for: flags.executor) }
}

extension ScheduleCreate: TakesShellCommand {
  var shellScript: String? { script(payload, for: flags.executor) }
}

extension ServiceCreateCommand: TakesShellCommand {
  var shellScript: String? { script(fields.command, for: fields.executor) }
}

private func script(_ payload: String?, for executor: String?) -> String? {
  executor ?? "shell" == "shell" ? payload : nil
}

/// A command line in which the words after `--` are quoted and joined.
struct ShellCommandWords {
  let arguments: [String]
  private let script: String

  /// Returns `nil` unless the command takes a shell command and several words follow `--`.
  init?(_ invocation: Invocation) {
    let arguments = invocation.arguments
    guard let end = arguments.firstIndex(of: "--"), arguments.count - end > 2, !invocation.isRequest,
      invocation.command is any TakesShellCommand.Type
    else { return nil }
    script = arguments[(end + 1)...].map(shellWord).joined(separator: " ")
    self.arguments = arguments[...end] + [script]
  }

  /// Whether the words became the script. In `schedule create -- NAME SCRIPT` they do not.
  func areScript(of command: any ParsableCommand) -> Bool {
    (command as? any TakesShellCommand)?.shellScript?.isExactly(script) == true
  }
}
