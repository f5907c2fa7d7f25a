import Glibc
import Testing

private let repository = #filePath.split(separator: "/").dropLast(3).map { "/\($0)" }.joined()
private let interpreter = "\(repository)/.build/pypi/bin/python"

/// Runs the checks of Tests/Python/webhook_checks.py.
@Suite(
  "Standard Webhooks", .timeLimit(.minutes(5)),
  .enabled(if: access(interpreter, X_OK) == 0, "needs standardwebhooks; run scripts/pypi"))
struct WebhookStandardTests {
  private func run(_ check: String) async throws {
    let outcome = try await CommandLineTool.run(
      "\(repository)/Tests/Python/webhook_checks.py", CommandLineTool.path, check, program: interpreter)
    #expect(outcome.status == 0, "\(outcome)")
  }

  @Test(arguments: ["signatures", "secret_warning", "retry_after", "gone"])
  func `deliveries follow the standard`(check: String) async throws { try await run(check) }

  @Test(.enabled(if: geteuid() == 0, "needs root"))
  func `a CA file replaces the system's CAs`() async throws { try await run("ca_file") }
}
