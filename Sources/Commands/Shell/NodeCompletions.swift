import ArgumentParser
import JSONRPC
import Terminal

// Shell completions fetched from a node. The user is waiting, so an unreachable or slow node silently yields none.

extension CompletionKind {
  /// The names of the runners.
  static var runnerName: CompletionKind { words(of: "list_runners") { $0.elements.map(\.cell) } }
  /// The names of the members.
  static var nodeName: CompletionKind { words(of: "cluster.members") { $0.elements.compactMap { $0["name"]?.cell } } }
  /// The names of the keys.
  static var keyName: CompletionKind { words(of: "key.list", [:]) { $0.elements.compactMap { $0["name"]?.cell } } }
  /// The names of the schedules.
  static var scheduleName: CompletionKind { words(of: "schedule.list") { $0.elements.compactMap { $0["name"]?.cell } } }
  static var serviceName: CompletionKind { words(of: "service.list") { $0.elements.compactMap { $0["name"]?.cell } } }
  static var templateName: CompletionKind {
    words(of: "template.list") { ($0["templates"]?.elements ?? []).compactMap { $0["name"]?.cell } }
  }
  /// `NAME=` for each parameter of the template on the command line, or `NAME=VALUE` for each of its choices.
  static var templateParameter: CompletionKind {
    .names { words in
      let parts: [String] = words.flatMap { $0.split(separator: "=").map { String($0) } }
      guard let name = parts.drop(while: { $0 != "--template" }).dropFirst().first else { return [] }
      let template = await NodeCompletions.ask("template.get", ["name": .string(name)], as: words)
      var found: [String] = []
      for (key, declaration) in template?["params"]?.objectValue?.members ?? [] {
        for value in declaration["choices"]?.elements ?? [.string("")] { found.append("\(key)=\(value.cell)") }
      }
      return found
    }
  }
  /// The ids of the latest jobs.
  static var jobID: CompletionKind {
    // The id is always returned; asking for one short field only keeps the response small.
    words(of: "jobs.query", ["limit": 100, "fields": ["runner"]]) { page in
      (page["jobs"]?.elements ?? []).compactMap { $0["id"]?.cell }
    }
  }
  /// The executors that every node has, and those of the latest jobs: no method lists the configured ones.
  static var executorName: CompletionKind {
    .names { words in
      let page = await NodeCompletions.ask("jobs.query", ["limit": 100, "fields": ["executor"]], as: words)
      let used = (page?["jobs"]?.elements ?? []).compactMap { $0["executor"]?.cell }
      return Set(["shell", "python", "echo"] + used).sorted()
    }
  }

  /// Completes with the words that `read` extracts from the result of `method`.
  private static func words(
    of method: String, _ params: JSON = [], _ read: @escaping @Sendable (JSON) -> [String]
  ) -> CompletionKind {
    .names { words in await NodeCompletions.ask(method, params, as: words).map(read) ?? [] }
  }
}

/// Fetches completions from the node that the command being typed would call, using the options typed so far.
enum NodeCompletions {
  private static let timeout = Duration.seconds(1)

  /// - Parameter words: the command line as far as it was typed.
  /// - Returns: `nil` on failure or timeout.
  static func ask(_ method: String, _ params: JSON, as words: [String]) async -> JSON? {
    guard let options = options(in: words), let node = try? NodeConnection.open(options).silent else { return nil }
    let result = await node.loop.withTimeout(timeout) { try? await node.call(method, params, timeout: timeout) }
    return result ?? .none
  }

  /// Extracts the endpoint and credential options from a partial command line; `nil` if they are invalid.
  static func options(in words: [String]) -> ClientOptions? {
    let names = ClientOptions.optionNames
    var found: [String] = []
    for (index, word) in words.enumerated() where names.contains(String(word.prefix { $0 != "=" })) {
      if word.contains("=") {
        found.append(word)
      } else if index + 1 < words.count, !words[index + 1].isEmpty {
        found += [word, words[index + 1]]
      }
    }
    // The command itself reports invalid options when it runs.
    return try? ClientOptions.parse(found)
  }
}
