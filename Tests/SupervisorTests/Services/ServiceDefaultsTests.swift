import Testing

@testable import Catalog
@testable import JSONRPC
@testable import Services

@Suite struct ServiceDefaultsTests {
  private func defined(_ fields: JSONObject = [:], over present: Service? = nil) throws -> Service {
    var all: JSONObject = present == nil ? ["name": "db", "payload": "serve", "directory": "/srv"] : ["name": "db"]
    for (key, value) in fields.members { all[key] = value }
    return try Service(Params(all), over: present)
  }

  private func reread(_ service: Service) throws -> Service {
    try #require(Service(name: service.name, body: service.body))
  }

  /// A record as 0.6.0 writes it.
  private func earlier(directory: String = #","directory":"/srv""#) throws -> Service {
    let program = #"{"runner":"default","executor":"shell","payload":"serve","env_vars":{}\#(directory)}"#
    let body = #"{"nodes":"one","count":1,"id":7,"current":{"id":8,"number":1,"program":\#(program)}}"#
    return try #require(Service(name: ServiceName(trusted: "db"), body: Array(body.utf8)))
  }

  @Test func `a new service stays with its directory, and is strict`() throws {
    let service = try reread(defined())
    #expect(service.staysWithFiles && service.current.program.job.rules.errexit)
    #expect(!service.members.keys.contains("failover") && !service.members.keys.contains("strict"))
    let declined = try reread(defined(["failover": true, "strict": false]))
    #expect(!declined.hasDefaults && declined.members["failover"] == .bool(true))
  }

  @Test func `a service of an earlier release keeps its failover and its shell`() throws {
    let stored = try reread(earlier())
    #expect(!stored.hasDefaults && stored.members["failover"] == .bool(true))
    #expect(try defined(["count": 2], over: stored).failover == true)
    #expect(try stored.isRepeated(by: defined()) && stored.current.program.isSame(as: defined().current.program))
    #expect(try !stored.isRepeated(by: defined(["failover": false])))
    #expect(try defined(["strict": true]).changesShell(of: stored) && !defined().changesShell(of: stored))
  }

  @Test func `a service of an earlier release stays with a directory that it gains`() throws {
    let stored = try earlier(directory: "")
    #expect(!stored.members.keys.contains("failover"))
    #expect(try defined(["directory": "/srv"], over: stored).staysWithFiles)
  }

  @Test func `a pin ends the failover`() throws {
    let pinned = try reread(defined(["node": "n1"], over: earlier()))
    #expect(try defined(["node": .null], over: pinned).staysWithFiles)
  }

  @Test func `without its defaults, a new service is one of an earlier release`() throws {
    #expect(try reread(defined().withoutDefaults).definition == earlier().definition)
  }
}
