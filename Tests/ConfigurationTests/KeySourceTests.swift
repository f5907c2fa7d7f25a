import EventLoop
import Execution
import TestKit
import Testing

@testable import NodeSettings

struct KeySourceTests {
  private let key = String(repeating: "0123456789abcdef", count: 4)
  private let fromFile = #"{"auth": {"admin_secrets": ["file:key"]}}"#
  private let fromVariable = #"{"auth": {"admin_secrets": ["env:KEY"]}}"#

  @Test func `every kind of key file skips comments, however it was saved`() throws {
    let directory = TemporaryDirectory()
    let json = """
      {"auth": {"admin_secrets": [KEY], "user_secrets": [KEY], "register_secrets": [KEY]}, "cluster": {"keys": [KEY]},
       "webhooks": [{"name": "w", "url": "http://127.0.0.1:1/", "secret": KEY}]}
      """.replacing("KEY", with: #""file:admin.secret""#)
    for bytes in savedForms(of: "# production admin key\n####################\n\n \(key)\t\n  # rotated in November\n")
    {
      try DurableFile.write(bytes, to: "\(directory.path)/admin.secret")
      let loaded = try directory.load(json)
      let auth = loaded.configuration.auth
      for found in [
        auth.adminSecrets, auth.userSecrets, auth.registerSecrets, loaded.configuration.webhooks[0].secrets,
      ] {
        #expect(found == [Secret(key)])
      }
      #expect(loaded.configuration.cluster.keys.reveal().first == ClusterKey(key)?.reveal())
      #expect(AdminSecretFile.load(from: directory.path) == Secret(key))
      #expect(try AdminSecretFile.loadOrCreate(in: directory.path) == Secret(key))
      #expect(!loaded.warnings.contains { $0.path.hasPrefix("auth") })
    }
  }

  @Test func `a file with only comments is an error`() {
    let directory = TemporaryDirectory()
    directory.write("# production admin key\n", to: "key")
    #expect(directory.errors(fromFile, missing: .areWarnings).hasSuffix("key contains no key"))
  }

  @Test func `a comment in another form does not silently become a key`() throws {
    let directory = TemporaryDirectory()
    for prefix in ["\u{1B}[32m", "\u{200B}"] {
      directory.write("\(key)\n\(prefix)# production admin key\n", to: "key")
      #expect(directory.errors(fromFile).hasPrefix("line 2 of"))
    }
    directory.write("// production admin key\n\(key)\n", to: "key")
    #expect(try directory.load(fromFile).warnings.first?.message.hasSuffix("begin comments with #") == true)
  }

  @Test func `an ambiguous line gets a warning that does not quote it`() throws {
    let directory = TemporaryDirectory()
    directory.write("#\(key)\n\(key) # old\n", to: "key")
    let loaded = try directory.load(fromFile)
    #expect(loaded.configuration.auth.adminSecrets == [Secret("\(key) # old")])
    let warning = try #require(loaded.warnings.first?.message)
    #expect(warning.contains("line 1") && warning.contains("line 2") && !warning.contains(key))
  }

  @Test func `a variable is valid trimmed and verbatim, and none of its comments is`() throws {
    let directory = TemporaryDirectory()
    for value in ["\(key)\n", "\u{FEFF} \(key)", "# production admin key, rotated\n\(key)"] {
      let keys = try directory.load(fromVariable, ["KEY": value]).configuration.auth.adminSecrets
      #expect(keys == [Secret(key), Secret(value)])
      let listed = try directory.load("{}", ["HERO_AUTH_ADMIN_SECRETS": value]).configuration.auth.adminSecrets
      #expect(listed.first == Secret(key) && listed.allSatisfy { $0.reveal().contains(key) })
    }
    #expect(try directory.load(fromVariable, ["KEY": "#\(key)"]).configuration.auth.adminSecrets == [Secret("#\(key)")])
    #expect(directory.errors(fromVariable, ["KEY": String(repeating: " ", count: 20)]).hasSuffix("contains no key"))
    #expect(directory.errors("{}", ["HERO_AUTH_ADMIN_SECRETS": "['\(key)']"]).contains("double quotes"))
  }

  @Test(arguments: ["${HERO_ADMIN_SECRET}", "$HERO_ADMIN_SECRET", "/etc/hero/admin.secret", "FILE:admin.secret"])
  func `a literal that looks like a reference gets a warning`(text: String) throws {
    let directory = TemporaryDirectory()
    let loaded = try directory.load(fromFile.replacing("file:key", with: text))
    #expect(loaded.warnings.first?.message.contains("the secret itself") == true)
  }

  @Test func `an executor's env resolves objects and keeps strings`() throws {
    let directory = TemporaryDirectory()
    let path = directory.write("#pass word \r\n", to: "db.pw")
    let json = """
      {"executors": {"e": {"command": ["x"], "pass_env": ["A"], "env": {"A": {"file": "db.pw"}, "B": {"env": "TOKEN"},
       "C": "file:db.pw", "D": {"value": "file:db.pw"}, "E": "file:///tmp/x", "F": ""}}}}
      """
    let loaded = try directory.load(json, ["TOKEN": "t0ken", "A": "passed"])
    let values = loaded.configuration.executors[0].environment.sorted { $0.key < $1.key }.map(\.value)
    #expect(values == ["#pass word ", "t0ken", "file:db.pw", "file:db.pw", "file:///tmp/x", ""])
    #expect(loaded.warnings.map(\.path) == ["executors.e.env.C"])
    #expect(loaded.configuration.privatePaths.contains(path))
    let shown = ConfigurationPresentation(loaded).table
    #expect(!shown.contains("pass word") && !shown.contains("t0ken"))
    #expect(directory.errors(json, missing: .areWarningsExceptInExecutors).hasSuffix("TOKEN is not set"))
    #expect(directory.errors(json, missing: .areWarnings).isEmpty)
  }
}
