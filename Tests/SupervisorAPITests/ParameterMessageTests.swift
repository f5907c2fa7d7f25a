import JSONRPC
import Supervisor
import Testing

@testable import SupervisorAPI

struct ParameterMessageTests {
  private func rejection(_ job: JSONObject) -> JSONRPCError? {
    do throws(JSONRPCError) { _ = try Params(job).jobOptions() } catch { return error }
    return nil
  }

  @Test func `a message names the value, and data stays the same`() {
    let error = rejection(["max_attempts": 0])
    #expect(error?.message == "Invalid params: max_attempts: must be 1-1000, got 0")
    #expect(error?.data?["expected"] == "an integer from 1 to 1000")
    let many = JSON.array((0...2000).map { .string("j\($0)") })
    #expect(rejection(["after": many])?.message.hasSuffix("got an array of 2001") == true)
    #expect(rejection(["backoff": ["secs": 1]])?.message.contains("backoff.secs: unknown field") == true)
  }

  @Test func `a job whose deadline is not after its start time is rejected`() {
    let start: JSON = "2090-01-01T12:00:00Z"
    for deadline: JSON in ["2090-01-01T11:00:00Z", start, "2090-01-01 12:30 +0100"] {
      #expect(rejection(["run_at": start, "start_before": deadline])?.message.contains("never start") == true)
    }
    #expect(rejection(["run_at": start, "start_before": "2090-01-01T12:00:01Z"]) == nil)
  }
}
