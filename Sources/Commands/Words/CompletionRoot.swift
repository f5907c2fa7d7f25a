import ArgumentParser

/// The commands that shells offer: the real ones, and the three aliases of the front page. It parses nothing.
struct CompletionRoot: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: HeroSupervisor._commandName, version: HeroSupervisor.configuration.version,
    subcommands: [JobRun.self, Ps.self, JobLogs.self] + HeroSupervisor.configuration.subcommands)

  struct Ps: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: JobList.configuration.abstract)
    @OptionGroup var list: JobList
  }
}
