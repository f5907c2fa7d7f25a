import Foundation
import TLSFixtures
import Testing

/// The dashboard in a real browser (Debian's Chromium), which a script drives as a person would.
@Suite(
  "The dashboard", .timeLimit(.minutes(30)),
  .enabled(
    if: access("/usr/bin/chromedriver", X_OK) == 0 && access("/usr/lib/python3/dist-packages/selenium", F_OK) == 0,
    "there is no chromium-driver, or no python3-selenium"))
struct DashboardTests {
  private static let script =
    #filePath.split(separator: "/").dropLast(2).map { "/\($0)" }.joined() + "/Python/dashboard_checks.py"

  /// `HERO_PICTURES` names a directory for pictures of the page.
  private static let pictures = ProcessInfo.processInfo.environment["HERO_PICTURES"].map { [$0] } ?? []

  @Test("shows failures and output as it comes; stops, retries, moves and drains; goes on when its node is killed")
  func people() async throws {
    try await ClusterScene.run { scene async throws in
      try await scene.start("n2", environment: ["HERO_CLUSTER_LABELS=gpu"])
      let missing = "http://\(try #require(await scene.endpoints["n2"]))/missing"
      let hook = #"{"name": "crm", "url": "\#(missing)", "secret": "a secret of tests", "allow_private": true}"#
      try await scene.start("n1", environment: ["HERO_WEBHOOKS=[\(hook)]"])
      try await scene.connected(["n1", "n2"])
      try await scene.register("r", at: "n1")
      let page = try #require(await scene.endpoints["n1"])
      let outcome = try await Program.run(
        "/usr/bin/python3",
        ["-B", Self.script, "http://\(page)", "\(await scene.pid("n1"))", scene.secret] + Self.pictures,
        timeout: .seconds(1500))
      let membership = await scene.log("n2").split(separator: "\n").filter { $0.contains("member") }
      #expect(outcome.status == 0, "\(outcome.output)\n\(membership.joined(separator: "\n"))")
    }
  }
}
