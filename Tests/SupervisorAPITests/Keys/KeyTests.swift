// Keys that are made and revoked at run time: what each may do, what becomes of it, and that no key is kept or repeated.

import ExactText
import Foundation
import Gossip
import JSONRPC
import Supervisor
import Synchronization
import TestKit
import Testing

@testable import Cluster
@testable import SupervisorAPI

@Suite("Keys at run time", .timeLimit(.minutes(5)))
struct KeyTests {
  private static var twoRunners: TestNode.Options {
    var options = TestNode.Options()
    options.runners = [runner("r", queue: "r"), runner("s", queue: "s")]
    return options
  }

  private func create(
    _ node: TestNode, _ name: String, _ scopes: [String], runners: [String]? = nil, expires: String? = nil
  ) async throws -> String {
    var params: JSONObject = [
      "secret": .string(Key.admin), "name": .string(name), "scopes": .array(scopes.map(JSON.string)),
    ]
    if let runners { params["runners"] = .array(runners.map(JSON.string)) }
    if let expires { params["expires_at"] = .string(expires) }
    let answer = try await node.call("key.create", .object(params))
    return try #require(answer["key"]?.stringValue)
  }

  private func revoke(_ node: TestNode, _ name: String) async throws {
    #expect(try await node.call("key.revoke", ["secret": .string(Key.admin), "name": .string(name)]) == .null)
  }

  /// What a call by a bearer key answers.
  private func answer(
    _ node: TestNode, _ method: String, _ params: JSON = [], key: String?
  ) async throws -> (result: JSON?, code: Int64?, message: String) {
    let request: JSON = ["jsonrpc": "2.0", "id": 1, "method": .string(method), "params": params]
    let text = try await node.post(request.text, headers: key.map { ["Authorization: Bearer \($0)"] } ?? [])
    let json = try text.json()
    return (json["result"], json["error"]?["code"]?.intValue, json["error"]?["message"]?.stringValue ?? "")
  }

  // MARK: What a key may do

  /// What a call is about, which decides how a limited key is refused.
  private enum About { case runner, job, list, cluster, nothing }

  /// Every method that takes a key; the scopes that it needs besides admin, and parameters about runner `r` or job `jr`.
  private static let methods: [(name: String, scopes: [Scope], params: JSON, about: About)] = [
    ("jobs.create", [.user], ["job": job("jr", executor: "echo")], .runner),
    ("job.run", [.user], ["job": job("jr", executor: "echo")], .runner),
    ("job.start", [.user], ["job_id": "jr"], .job), ("job.stop", [.user], ["job_id": "jr"], .job),
    ("job.status", [.user, .read], ["jr"], .job), ("job.result", [.user, .read], ["jr"], .job),
    ("job.logs", [.user, .read], ["job_id": "jr"], .job),
    ("get_runner_logs", [.user, .read], ["r"], .runner),
    ("jobs.query", [.user, .read], ["runner": "r"], .runner), ("jobs.query", [.user, .read], [:], .list),
    ("jobs.list", [.user, .read], [], .list),
    ("jobs.overview", [.user, .read], ["runner": "r"], .runner),
    ("cluster.problems", [.user, .read], [], .nothing),
    ("cluster.attention", [.user, .register, .read], [], .nothing),
    ("jobs.count", [.user, .read], ["runner": "r"], .runner),
    ("worker.list", [.user, .read], ["runner": "r"], .runner),
    ("work.fetch", [.user, .worker], ["runner": "r", "worker": "w"], .runner),
    ("work.renew", [.user, .worker], ["leases": ["1:1:rjr"]], .runner),
    ("work.finish", [.user, .worker], ["lease": "1:1:rjr", "success": ""], .runner),
    ("work.exchange", [.user, .worker], ["reports": [["lease": "1:1:rjr", "success": ""]]], .runner),
    ("work.output", [.user, .worker], ["lease": "1:1:rjr", "stdout": ""], .runner),
    ("work.inputs", [.user, .worker], ["lease": "1:1:rjr"], .runner),
    ("files.put", [.user], ["runner": "r", "chunks": ["YQ=="]], .runner),
    ("files.commit", [.user], ["runner": "r", "files": []], .runner),
    ("files.commit", [.user, .worker], ["lease": "1:1:rjr", "files": []], .runner),
    ("files.get", [.user, .read], ["job_id": "jr", "chunks": ["a"]], .job),
    ("job.artifacts", [.user, .read], ["job_id": "jr"], .job), ("node.features", Scope.allCases, [], .nothing),
    ("work.release", [.user, .worker], ["lease": "1:1:rjr"], .runner),
    ("config.apply", [.user, .register], ["name": "file"], .nothing),
    ("register_runner", [.register], ["name": "r", "queue": "r"], .runner),
    ("start_runner", [.register], ["r"], .runner), ("stop_runner", [.register], ["r", false], .runner),
    ("start_runner", [.register], ["r"], .runner), ("stop_all", [.register], [], .list),
    ("start_all", [.register], [], .list),
    ("get_runner_status", [.user, .register, .read], ["r"], .runner),
    ("list_runners", [.user, .register, .read], [], .list),
    ("get_all_runner_status", [.user, .register, .read], [], .list),
    ("get_all_status", [.user, .register, .read], [], .list),
    ("cluster.members", [.user, .register, .read], [], .cluster),
    ("cluster.status", [.user, .register, .read], [], .cluster),
    ("cluster.slots", [.user, .register, .read], [], .cluster),
    ("node.history", [.user, .register, .read], [], .cluster),
    ("webhook.list", [.user, .register, .read], [], .cluster),
    ("runner.move", [], ["name": "nobody", "node": "n9"], .nothing), ("node.drain", [], ["node": "n9"], .nothing),
    ("node.status", [.user, .register, .read], ["node": "n1"], .cluster),
    ("node.restart", [], ["node": "n9"], .nothing),
    ("node.decommission", [], ["node": "n9"], .nothing), ("cluster.rebalance", [], [:], .nothing),
    ("cluster.forget", [], ["node": "n9"], .nothing), ("store.confirm_clock", [], [:], .nothing),
    ("store.export", [], [:], .nothing), ("store.resume", [], [:], .nothing),
    ("store.move", [], [:], .nothing),
    ("runner.defaults", [.user, .register, .read], [], .nothing), ("runner.set_defaults", [], [:], .nothing),
    ("key.create", [], ["name": "x", "scopes": []], .nothing), ("key.list", [], [:], .nothing),
    ("key.revoke", [], ["name": "nobody"], .nothing),
    ("secret.set", [], ["runner": "nobody", "name": "s", "value": "v"], .nothing), ("secret.list", [], [:], .nothing),
    ("secret.delete", [], ["runner": "nobody", "name": "s"], .nothing),
    ("webhook.create", [], ["name": "w", "url": ""], .nothing), ("webhook.update", [], ["name": "w"], .nothing),
    ("webhook.delete", [], ["name": "w"], .nothing), ("webhook.test", [], ["name": "w"], .nothing),
    ("service.create", [], ["name": "v"], .nothing),
    ("service.update", [], ["name": "v"], .nothing),
    ("service.scale", [], ["name": "v"], .nothing),
    ("service.restart", [], ["name": "v"], .nothing),
    ("service.rollback", [], ["name": "v"], .nothing),
    ("service.signal", [], ["name": "v"], .nothing),
    ("service.stop", [], ["name": "v"], .nothing),
    ("service.start", [], ["name": "v"], .nothing),
    ("service.delete", [], ["name": "v"], .nothing),
    ("service.get", [.user, .read], ["name": "v"], .nothing),
    ("service.logs", [.user, .read], ["name": "v"], .nothing),
    ("service.list", [.user, .read], ["runner": "r"], .runner),
    ("schedule.backfill", [.user], ["name": "s"], .nothing),
    ("template.set", [.user], ["name": "t"], .nothing), ("template.delete", [.user], ["name": "t"], .nothing),
    ("template.run", [.user], ["name": "t"], .nothing), ("template.runs", [.user, .read], ["name": "t"], .nothing),
    ("template.get", [.user, .read], ["name": "t"], .nothing), ("template.list", [.user, .read], [:], .nothing),
    ("token.create", [], [:], .nothing), ("token.list", [], [:], .nothing),
    ("token.revoke", [], ["id": "00"], .nothing),
  ]

  @Test("each method is open to its scopes, and a limited key sees and touches the jobs of its runners only")
  func matrix() async throws {
    var options = Self.twoRunners
    options.openMethods = .closed(reason: "the test")
    try await TestNode.run(options) { node async throws in
      for name in ["r", "s"] {
        var job = job("j\(name)", executor: "echo").objectValue!
        job["runner"] = .string(name)
        #expect(try await node.run(.object(job)) == ["success": ""])
      }
      var number = 0
      for scope in Scope.allCases {
        for runners in [nil, ["r"], ["s"], ["r", "s"], ["absent"]] as [[String]?] {
          if scope == .admin && runners != nil { continue }
          number += 1
          let key = try await create(node, "k\(number)", [scope.rawValue], runners: runners)
          for (method, scopes, params, about) in Self.methods {
            let what = "\(method) by \(scope) for \(runners ?? ["all"])"
            let (result, code, message) = try await answer(node, method, params, key: key)
            #expect(!message.contains(key))
            guard scope == .admin || scopes.contains(scope) else {
              #expect(code == -32001, "\(what): \(code ?? 0)")
              continue
            }
            let sees = runners?.contains("r") ?? true
            switch about {
            case .runner: #expect((code == -32001) == !sees, "\(what): \(code ?? 0)")
            case .job: #expect(code == (sees ? code : -32002) && code != -32001, "\(what): \(code ?? 0)")
            case .cluster: #expect((code == -32001) == (runners != nil), "\(what): \(code ?? 0)")
            case .nothing: #expect(code != -32001, "\(what): \(code ?? 0)")
            case .list:
              let names = try names(in: #require(result, "\(what): \(message)"))
              #expect(names == (runners ?? ["r", "s"]).filter { $0 != "absent" }, "\(what): \(names)")
            }
            if about == .job, sees { #expect(code == nil || code == -32003, "\(what): \(code ?? 0)") }
          }
        }
      }
    }
  }

  /// The runners that a list speaks of, each once.
  private func names(in list: JSON) throws -> [String] {
    let elements = try #require(list["jobs"]?.arrayValue ?? list.arrayValue)
    let names = elements.map { element in
      element.stringValue ?? element["runner"]?.stringValue ?? element["name"]?.stringValue
        ?? element.arrayValue?.first?.stringValue ?? "?"
    }
    return Set(names).sorted()
  }

  @Test("a key of several scopes may do what each of them allows")
  func severalScopes() async throws {
    try await TestNode.run { node async throws in
      let key = try await create(node, "both", ["register", "read", "read"])
      #expect(try await answer(node, "jobs.list", key: key).code == nil)
      #expect(try await answer(node, "start_all", key: key).code == nil)
      #expect(try await answer(node, "job.stop", ["job_id": "j"], key: key).code == -32001)
    }
  }

  @Test("key.current identifies the caller, and reveals nothing without a valid key")
  func current() async throws {
    try await TestNode.run(Self.twoRunners) { node async throws in
      let nobody: JSON = ["name": .null, "scopes": [], "runners": .null]
      #expect(try await answer(node, "key.current", key: nil).result == nobody)
      #expect(try await answer(node, "key.current", key: "wrong").code == -32001)
      let admin = try await answer(node, "key.current", key: Key.admin).result
      #expect(admin == ["name": "admin key", "scopes": ["admin"], "runners": .null])
      let key = try await create(node, "ci", ["read", "user"], runners: ["s", "r"])
      let limited = try await answer(node, "key.current", key: key).result
      #expect(limited == ["name": "ci", "scopes": ["user", "read"], "runners": ["r", "s"]])
    }
    var options = TestNode.Options()
    options.openMethods = .closed(reason: "a test")
    try await TestNode.run(options) { node async throws in
      #expect(try await answer(node, "key.current", key: nil).code == -32001)
    }
  }

  @Test("a limited key deletes its own jobs and removes its own runners, and no others, and joins no queue of others")
  func limitedChanges() async throws {
    try await TestNode.run(Self.twoRunners) { node async throws in
      let key = try await create(node, "k", ["user", "register"], runners: ["r", "t"])
      for name in ["r", "s"] {
        var job = job("j\(name)", executor: "echo").objectValue!
        job["runner"] = .string(name)
        try await node.create(.object(job))
      }
      let foreign = try await answer(node, "job.delete", ["job_id": "js"], key: key)
      let absent = try await answer(node, "job.delete", ["job_id": "jx"], key: key)
      // A job of others is told from none by nothing but the name that was asked for.
      #expect(foreign.code == -32002 && absent.code == -32002)
      #expect(foreign.message.replacing("js", with: "jx") == absent.message)
      #expect(try await node.status("js") == "created")
      #expect(try await answer(node, "job.delete", ["job_id": "jr"], key: key).code == nil)
      #expect(try await answer(node, "remove_runner", ["s"], key: key).code == -32001)
      #expect(try await answer(node, "register_runner", ["name": "t", "queue": "s"], key: key).code == -32001)
      #expect(try await answer(node, "register_runner", ["name": "u", "queue": "t"], key: key).code == -32001)
      #expect(try await answer(node, "register_runner", ["name": "t", "queue": "r"], key: key).code == nil)
      #expect(try await answer(node, "remove_runner", ["t"], key: key).code == nil)
      #expect(try await node.call("list_runners") == ["r", "s"])
    }
  }

  @Test("pages of a limited key lead through the jobs of its runners, whatever lies between them")
  func pages() async throws {
    var options = Self.twoRunners
    options.runners.append(runner("t", queue: "t"))
    try await TestNode.run(options) { node async throws in
      for number in 0..<60 {
        var job = job("j\(number)", executor: "echo").objectValue!
        job["runner"] = .string(number.isMultiple(of: 7) ? "r" : number == 59 ? "t" : "s")
        try await node.create(.object(job))
      }
      for runners in [["r"], ["r", "t"]] {
        let key = try await create(node, "k\(runners.count)", ["read"], runners: runners)
        var (seen, cursor): ([String], JSON) = ([], .null)
        for _ in 0..<60 {
          let page = try #require(
            try await answer(node, "jobs.query", ["limit": 3, "cursor": cursor], key: key).result)
          seen += page["jobs"]?.arrayValue?.compactMap { $0["id"]?.stringValue } ?? []
          cursor = page["next"] ?? .null
          if cursor == .null { break }
        }
        let expected = (runners.count == 2 ? [59] : []) + stride(from: 56, through: 0, by: -7)
        #expect(seen == expected.map { "j\($0)" })
        let list = try await answer(node, "jobs.list", key: key).result?.arrayValue?.compactMap {
          $0["id"]?.stringValue
        }
        #expect(list == seen)
      }
    }
  }

  // MARK: A key's life

  @Test("a key is shown once, and neither kept nor repeated; a list says what is known of it")
  func shownOnce() async throws {
    let directory = TemporaryDirectory()
    var options = TestNode.Options()
    options.records = "\(directory.path)/records"
    var key = ""
    try await TestNode.run(options) { node async throws in
      key = try await create(node, "ci", ["user", "read"], runners: ["r"], expires: "2999-01-01T00:00:00Z")
      #expect(key.utf8.count == 64)
      let list = try await node.call("key.list", ["secret": .string(Key.admin)])
      #expect(!list.text.contains(key))
      let entry = try #require(list.arrayValue?.first)
      #expect(entry["name"] == "ci" && entry["state"] == "valid" && entry["node"] == "n1")
      #expect(entry["scopes"] == ["user", "read"] && entry["runners"] == ["r"])
      #expect(entry["expires_at"] == "2999-01-01T00:00:00.000Z")
    }
    let file = try Data(contentsOf: URL(filePath: options.records!))
    #expect(file.range(of: Data(key.utf8)) == nil)
    // A restart knows it.
    try await TestNode.run(options) { node async throws in
      #expect(try await answer(node, "jobs.list", key: key).code == nil)
      try await revoke(node, "ci")
      #expect(try await answer(node, "jobs.list", key: key).code == -32001)
    }
    try await TestNode.run(options) { node async throws in
      #expect(try await answer(node, "jobs.list", key: key).message.contains("revoked"))
      // The name may be used again; the old key stays revoked.
      let next = try await create(node, "ci", ["read"])
      #expect(try await answer(node, "jobs.list", key: next).code == nil)
      #expect(try await answer(node, "jobs.list", key: key).code == -32001)
      // Not for a key that is forgotten before the revoked one may be.
      try await revoke(node, "ci")
      await #expect {
        try await create(node, "ci", ["read"], expires: "2998-01-01T00:00:00Z")
      } throws: {
        "\($0)".contains("revoked key with a later expiry")
      }
      _ = try await create(node, "other", ["read"], expires: "2998-01-01T00:00:00Z")
    }
  }

  @Test("an expired key is refused from its instant on, and its name is free again")
  func expiry() async throws {
    try await TestNode.run { node async throws in
      let soon = Timestamp(milliseconds: Timestamp.now.milliseconds + 4000)
      let key = try await create(node, "ci", ["read"], expires: "\(soon)")
      if Timestamp.now < soon {
        let early = try await answer(node, "jobs.list", key: key).code
        #expect(early == nil || Timestamp.now >= soon)
      }
      let expires = await eventually {
        (try? await answer(node, "jobs.list", key: key).message.contains("expired")) ?? false
      }
      #expect(expires && Timestamp.now >= soon)
      #expect(try await node.call("key.list", ["secret": .string(Key.admin)]).arrayValue?.first?["state"] == "expired")
      _ = try await create(node, "ci", ["read"])
    }
  }

  @Test("a key that was made closes open methods at once, and they stay closed when it is revoked")
  func closesMethods() async throws {
    var options = TestNode.Options()
    options.openMethods = .toThisMachine
    try await TestNode.run(options) { node async throws in
      #expect(try await answer(node, "list_runners", key: nil).code == nil)
      let key = try await create(node, "ci", ["read"])
      let refused = try await answer(node, "list_runners", key: nil)
      #expect(refused.code == -32001 && refused.message.contains("(a key was created)"))
      #expect(try await answer(node, "list_runners", key: key).code == nil)
      try await revoke(node, "ci")
      #expect(try await answer(node, "list_runners", key: nil).code == -32001)
      #expect(try await answer(node, "list_runners", key: Key.user).code == nil)
    }
  }

  @Test("a node that had a key stays closed after a restart, though the key has been over for weeks")
  func staysClosed() async throws {
    let directory = TemporaryDirectory()
    let made = Timestamp.now.milliseconds - 40 * 86_400_000
    let key = CreatedKey(
      hash: CreatedKey.hash(of: "old"), scopes: [.read], runners: nil, createdAt: Timestamp(milliseconds: made),
      expiresAt: Timestamp(milliseconds: made + 1000))
    let record = Record(
      kind: CreatedKey.kind, name: ExactText("old"), version: UInt64(made), author: MemberName("n1"), body: key.body)
    var options = TestNode.Options()
    options.openMethods = .toThisMachine
    options.records = "\(directory.path)/records"
    try RecordFile(path: options.records!).write([record])
    for _ in 0..<2 {
      try await TestNode.run(options) { node async throws in
        let refused = try await answer(node, "list_runners", key: nil)
        #expect(refused.code == -32001 && refused.message.contains("(a key was created)"))
        #expect(try await answer(node, "list_runners", key: "old").message.contains("expired"))
      }
    }
  }

  @Test("a setting that opens the methods to all is not changed by a key")
  func openToAll() async throws {
    try await TestNode.run { node async throws in
      _ = try await create(node, "ci", ["read"])
      #expect(try await answer(node, "list_runners", key: nil).code == nil)
    }
  }

  @Test("metrics are for keys of all runners that read")
  func metrics() async throws {
    var options = TestNode.Options()
    options.openMethods = .closed(reason: "the test")
    try await TestNode.run(options) { node async throws in
      let all = try await create(node, "all", ["read"])
      let some = try await create(node, "some", ["read"], runners: ["r"])
      let worker = try await create(node, "worker", ["worker"])
      try await revoke(node, "worker")
      func status(_ key: String) async throws -> Int {
        try await node.exchange("GET", "/metrics", headers: ["Authorization: Bearer \(key)"]).status
      }
      #expect(try await status(all) == 200)
      #expect(try await status(some) == 401)
      #expect(try await status(worker) == 401)
      let page = try await node.exchange("GET", "/metrics", headers: ["Authorization: Bearer \(all)"]).text
      #expect(page.contains(#"hero_created_keys{state="valid"} 2"#))
      #expect(page.contains(#"hero_created_keys{state="revoked"} 1"#))
      #expect(page.contains(#"hero_wrong_keys_total{reason="revoked"} 1"#))
    }
  }

  // MARK: Errors

  @Test("wrong parameters are refused by name, with what was expected, and no key is made")
  func wrongParameters() async throws {
    try await TestNode.run { node async throws in
      let long = String(repeating: "x", count: 129)
      let many = JSON.array((0..<9).map { .string("\($0)" + String(repeating: "y", count: 120)) })
      let cases: [(JSON, String)] = [
        (["scopes": ["user"]], "params.name"), (["name": "", "scopes": ["user"]], "params.name"),
        (["name": .string(long), "scopes": ["user"]], "params.name"),
        (["name": "a\nb", "scopes": ["user"]], "params.name"), (["name": "k"], "params.scopes"),
        (["name": "k", "scopes": []], "params.scopes"), (["name": "k", "scopes": "user"], "params.scopes"),
        (["name": "k", "scopes": ["USER"]], "params.scopes"), (["name": "k", "scopes": [1]], "params.scopes"),
        (["name": "k", "scopes": ["user"], "runners": []], "params.runners"),
        (["name": "k", "scopes": ["user"], "runners": [""]], "params.runners"),
        (["name": "k", "scopes": ["user"], "runners": "r"], "params.runners"),
        (["name": "k", "scopes": ["user"], "runners": many], "params.runners"),
        (["name": "k", "scopes": ["user", "admin"], "runners": ["r"]], "params.runners"),
        (["name": "k", "scopes": ["user"], "expires_at": "tomorrow"], "params.expires_at"),
        (["name": "k", "scopes": ["user"], "expires_at": "2001-01-01T00:00:00Z"], "params.expires_at"),
        (["name": "k", "scopes": ["user"], "runner": "r"], "params.runner"),
      ]
      for (params, field) in cases {
        let error = try await node.error("key.create", params.with("secret", value: .string(Key.admin)))
        #expect(error.code == -32602 && error.data["field"]?.stringValue == field, "\(params.text): \(error.message)")
        #expect(error.data["expected"]?.stringValue?.isEmpty == false)
      }
      #expect(try await node.call("key.list", ["secret": .string(Key.admin)]) == [])
      let absent = try await node.error("key.revoke", ["secret": .string(Key.admin), "name": "nobody"])
      #expect(absent.code == -32002 && absent.data["key"] == "nobody")
      _ = try await create(node, "k", ["user"])
      let again = try await node.error(
        "key.create", ["secret": .string(Key.admin), "name": "k", "scopes": ["read"]])
      #expect(again.code == -32004 && again.data["key"] == "k")
      try await revoke(node, "k")
      try await revoke(node, "k")
    }
  }

  @Test("there are at most so many keys, and so many names of revoked ones; the error says what to do")
  func bounds() async throws {
    try await TestNode.run { node async throws in
      func fill(_ range: Range<Int>, isRemoved: Bool) async throws {
        for number in range {
          let key = CreatedKey(
            hash: CreatedKey.hash(of: "\(number)"), scopes: [.read], runners: nil, createdAt: .now, expiresAt: nil)
          await node.records.learned(
            Record(
              kind: CreatedKey.kind, name: ExactText("k\(number)"), version: 1, author: MemberName("n1"),
              isRemoved: isRemoved, body: key.body))
        }
      }
      try await fill(0..<SupervisorAPI.maximumKeys - 1, isRemoved: false)
      _ = try await create(node, "last", ["read"])
      let more = try await node.error("key.create", ["secret": .string(Key.admin), "name": "more", "scopes": ["read"]])
      #expect(more.code == -32003 && more.message.contains("4096") && more.message.contains("revoke"))
      try await revoke(node, "last")
      try await fill(SupervisorAPI.maximumKeys..<SupervisorAPI.maximumKeyRecords, isRemoved: true)
      let names = try await node.error(
        "key.create", ["secret": .string(Key.admin), "name": "more", "scopes": ["read"]])
      #expect(names.code == -32003 && names.message.contains("expires_at"))
      _ = try await create(node, "last", ["read"])
    }
  }

  @Test("a key whose record cannot be written is not made, and the error says so")
  func unwritable() async throws {
    let directory = TemporaryDirectory()
    var options = TestNode.Options()
    options.records = "\(directory.path)/absent/records"
    try await TestNode.run(options) { node async throws in
      let error = try await node.error("key.create", ["secret": .string(Key.admin), "name": "k", "scopes": ["read"]])
      #expect(error.code == -32009 && error.message.contains("disk"))
      try FileManager.default.createDirectory(atPath: "\(directory.path)/absent", withIntermediateDirectories: true)
      let key = try await create(node, "k", ["read"])
      #expect(try await answer(node, "list_runners", key: key).code == nil)
    }
  }

  // MARK: Who did it

  @Test("the audit trail names keys, expired and revoked ones too, and never the key itself")
  func audit() async throws {
    let entries = Mutex<[String]>([])
    var options = TestNode.Options()
    options.openMethods = .closed(reason: "the test")
    let record: @Sendable (AuditEntry) -> Void = { entry in
      let subjects = entry.subjects.map { " \($0.kind)=\($0.name)" }.joined()
      entries.withLock { $0.append("\(entry.key) \(entry.method)\(subjects): \(entry.code ?? 0)") }
    }
    options.audit = AuditTrail(hasOnlyLocalKey: false, keeps: { _ in true }, record: record)
    try await TestNode.run(options) { node async throws in
      let key = try await create(node, "ci", ["register"])
      let short = try await create(
        node, "short", ["user"], expires: "\(Timestamp(milliseconds: Timestamp.now.milliseconds + 4000))")
      _ = try await answer(node, "start_runner", ["r"], key: key)
      _ = try await answer(node, "jobs.list", key: key)
      let expires = await eventually { (try? await answer(node, "list_runners", key: short).code == -32001) ?? false }
      #expect(expires)
      try await revoke(node, "ci")
      _ = try await answer(node, "start_runner", ["r"], key: key)
      _ = try await node.exchange("GET", "/metrics", headers: ["Authorization: Bearer \(key)"])
      // A large request, whose key is looked at before anything is built of it.
      let large: JSON = ["secret": .string(key), "job": job("j", String(repeating: "x", count: 100_000))]
      let refusal = try await answer(node, "jobs.create", large, key: nil)
      #expect(refusal.code == -32001 && refusal.message.contains("revoked"))
      let lines = entries.withLock { $0 }
      #expect(
        lines.filter { !$0.contains("list_runners: 0") } == [
          "admin key 1 key.create named=ci: 0", "admin key 1 key.create named=short: 0",
          "key \"ci\" start_runner runner=r: 0", "key \"ci\" jobs.list: -32001",
          "key \"short\" expired list_runners: -32001", "admin key 1 key.revoke named=ci: 0",
          "key \"ci\" revoked start_runner runner=r: -32001", "key \"ci\" revoked GET /metrics: -32001",
          "key \"ci\" revoked a large request: -32001",
        ])
      for line in lines { #expect(!line.contains(key) && !line.contains(short)) }
    }
  }
}
