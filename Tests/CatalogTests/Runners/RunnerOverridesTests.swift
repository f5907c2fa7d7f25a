import Testing

@testable import Catalog
@testable import JobModel

struct RunnerOverridesTests {
  @Test func `overrides cannot add executors`() {
    let overrides = RunnerOverrides(text: "executors=echo\tshell")
    var settings = RunnerSettings(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "q"))
    #expect(overrides.applied(to: settings, withheld: [.shell]).executors == [.echo])
    settings.executors = [.shell, .python]
    #expect(overrides.applied(to: settings, withheld: [.shell]).executors == [.shell])
  }

  @Test func `parsing keeps empty lists and ignores unknown keys`() {
    let text = "concurrency=4\nrate=2,1.5\nrequire=gpu\tzone!=east\nprefer=\npaused=1"
    let overrides = RunnerOverrides(text: "future=1\n" + text)
    #expect(overrides.preferred == [])
    #expect(overrides.text == text)
  }
}
