import Supervisor
import Testing

@testable import SupervisorAPI

struct LoginTests {
  @Test func `a stored login stands for its key for seven days`() throws {
    let body = Login(token: "token", key: "key", holder: "viewer", at: Timestamp(milliseconds: 1000)).body
    let login = try #require(Login(body: body))
    #expect(login.keyHash(token: "token", at: Timestamp(milliseconds: 604_800_999)) == CreatedKey.hash(of: "key"))
    #expect(login.keyHash(token: "token", at: Timestamp(milliseconds: 604_801_000)) == nil)
    #expect(Login(body: Array(body.prefix(39))) == nil)
  }
}
