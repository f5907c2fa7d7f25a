import Supervisor
import Testing
import Webhooks

@testable import Alerts

struct AlertLinkTests {
  @Test(arguments: [
    (Problem.Kind.serviceFailing, "services/a%2Fb%20c"), (.scheduleRunsFailing, "schedules/a%2Fb%20c"),
    (.queueUnserved, "runners/a%2Fb%20c"), (.jobsFailing, "jobs?runner=a%2Fb%20c"), (.jobStuck, "job/a%2Fb%20c"),
    (.nodeDown, "overview"),
  ])
  func `an alert links to its subject`(kind: Problem.Kind, path: String) {
    let problem = Problem(kind, subject: "a/b c", cause: "", remedy: "")
    #expect(DashboardLink("https://jobs.example").to(problem.reference) == "https://jobs.example/#/\(path)")
  }
}
