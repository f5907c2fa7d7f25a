import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// Follows changes to services. The cluster carries them out whether or not the command waits.
struct ServiceProgress: ParsableArguments {
  @Flag(help: "Return once the change is stored, without waiting for healthy copies of services.") var noWait = false

  /// A service may briefly lack a node, or need a second start.
  private static let patience = Duration.seconds(3)

  /// The limit on watching copies that are healthy but unproven, in case a check keeps failing now and then.
  private static let longestWatch = Duration.seconds(35)

  /// - Parameter present: the service, if the caller has read it.
  func change(
    _ name: String, by method: String, with fields: JSONObject = [:], present: JSON? = .none, _ client: ClientOptions
  ) async throws {
    var params = fields
    params["name"] = .string(name)
    let node = try NodeConnection.open(client)
    var before = present
    let isEdit = ["service.scale", "service.rollback"].contains(method)
    if isEdit { before = await node.lookUp("service.get", name: name) }
    var service = try await node.call(method, .object(params))
    // The wait may be long, and may fail.
    UpdateReport("service \(name)").print(from: before, to: service, fields: Service.fields)
    if ["service.create", "service.update"].contains(method) {
      await node.warn(about: service.objectValue ?? [:], of: .service, before: before)
    }
    if method == "service.rollback", let before { Self.noteAge(ofRollbackIn: before) }
    let stored = service
    if !noWait { service = try await Self.wait(for: service, at: node) }
    if ["service.create", "service.update"].contains(method) {
      Self.printWarnings(of: service)
    } else if ["service.restart", "service.rollback"].contains(method) {
      Self.printWarnings(of: service, except: stored["warnings"]?.elements ?? [])
    }
    Self.warn(ofUnreachableIn: [service])
    StandardStreams.out(client.json ? service.pretty() : Self.summary(of: service) + "\n")
    if noWait { return }
    let setsProgram = ["service.create", "service.update", "service.rollback"].contains(method)
    if setsProgram, !Self.hasSameProgram(stored, service) {
      throw CommandFailure.failed(
        "the change of service \(name) was replaced by another while this command waited",
        hints: ["`hero-supervisor service show \(name)` shows the definition that is in force"])
    }
    if let failure = Self.failure(of: [service], advisesRollback: method != "service.restart") { throw failure }
  }

  private static func hasSameProgram(_ a: JSON?, _ b: JSON?) -> Bool {
    ServiceProgram.fields.allSatisfy { a?[$0] == b?[$0] }
  }

  /// The last different program may be months old.
  private static func noteAge(ofRollbackIn service: JSON) {
    guard let time = service["previous_replaced_at"] else { return }
    StandardStreams.error(
      "note: this is the program of revision \(service[cell: "previous_revision"]), which was replaced "
        + "\(ShortTime.since(time)) ago\n")
  }

  /// Waits for the changed services of a file, and for those whose earlier change is incomplete.
  /// - Parameter shown: the warnings that were printed already.
  /// - Returns: the services that it has waited for, as they are afterwards.
  static func follow(
    applied names: [String], changed: Set<String>, shown: [JSON], at node: NodeConnection, isQuiet: Bool
  )
    async throws -> [JSON]
  {
    var outcomes: [JSON] = []
    for name in names {
      let service = try await node.poll("service.get", ["name": .string(name)])
      guard changed.contains(name) || !isSuccess(service) else { continue }
      let outcome = try await wait(for: service, at: node)
      if !isQuiet { StandardStreams.out(summary(of: outcome) + "\n") }
      printWarnings(of: outcome, except: shown)
      outcomes.append(outcome)
    }
    warn(ofUnreachableIn: outcomes)
    return outcomes
  }

  /// Waits for the services of a runner whose release has changed, and throws unless they work.
  static func follow(servicesOf runner: String, at node: NodeConnection, isQuiet: Bool) async throws {
    let names = try await node.poll("service.list", ["runner": .string(runner)]).elements.map { $0[cell: "name"] }
    let outcomes = try await follow(applied: names, changed: Set(names), shown: [], at: node, isQuiet: isQuiet)
    if let failure = failure(of: outcomes, advisesRollback: false) { throw failure }
  }

  static func printWarnings(of service: JSON, except shown: [JSON] = []) {
    for warning in service["warnings"]?.elements ?? [] where !shown.contains(warning) {
      StandardStreams.error("warning: \(warning.cell)\n")
    }
  }

  static func warn(of missing: MissingMembers) {
    let consequence = "copies there may still run as before"
    missing.warn(one: consequence, several: consequence)
  }

  private static func warn(ofUnreachableIn services: [JSON]) {
    warn(of: MissingMembers(names: Set(services.flatMap { $0["unreachable"]?.elements.map(\.cell) ?? [] }).sorted()))
  }

  static func summary(of service: JSON) -> String {
    let state = "\(service[cell: "name"]) is \(service[cell: "state"])"
    if service["desired"]?.intValue == 0 { return state }
    return "\(state): \(service[cell: "ready"]) of \(service[cell: "desired"]) ready"
  }

  static func progress(of service: JSON) -> String {
    summary(of: service) + (service["reason"]?.stringValue.map { " (\($0.printable()))" } ?? "")
  }

  private static func wait(for first: JSON, at node: NodeConnection) async throws -> JSON {
    var (service, shown, lastGood) = (first, "", ContinuousClock.now)
    var watchedSince: ContinuousClock.Instant?
    while true {
      switch service[cell: "state"] {
      case "running" where service["unproven"] == true, "failing" where hasOnlyEarlierFailures(service, than: first):
        if watchedSince == nil { StandardStreams.error("\(summary(of: service)); watching its copies\n") }
        (watchedSince, lastGood) = (watchedSince ?? .now, .now)
        if let watchedSince, watchedSince.duration(to: .now) > longestWatch { return service }
      case "running", "stopped", "halted": return service
      case "failing", "waiting": if lastGood.duration(to: .now) > patience { return service }
      default:
        lastGood = .now
        let line = progress(of: service)
        if line != shown { StandardStreams.error("\(line)\n") }
        shown = line
      }
      service = try await next(after: service, at: node)
    }
  }

  /// Behind a load balancer, a node may respond that has yet to learn of the change.
  private static func next(after service: JSON, at node: NodeConnection) async throws -> JSON {
    let deadline = ContinuousClock.now + patience
    while true {
      try await Task.sleep(for: .milliseconds(200))
      let latest = try await node.poll("service.get", ["name": .string(service[cell: "name"])])
      let isStale = latest["revision"]?.intValue ?? 0 < service["revision"]?.intValue ?? 0
      if !isStale || ContinuousClock.now > deadline { return latest }
    }
  }

  /// Whether all copies are up, and none has restarted since `first`. Their cause may have been corrected.
  private static func hasOnlyEarlierFailures(_ service: JSON, than first: JSON) -> Bool {
    func restarts(_ service: JSON) -> [JSON?] { service["copies"]?.elements.map { $0["restarts"] } ?? [] }
    return service["ready"] == service["desired"] && restarts(service) == restarts(first)
  }

  static func isSuccess(_ service: JSON) -> Bool { ["running", "stopped"].contains(service[cell: "state"]) }

  private static func reason(forFailureOf service: JSON) -> String {
    "service \(service[cell: "name"]) is \(service[cell: "state"]): \(service[cell: "reason"])"
  }

  /// Returns `nil` if all services work.
  /// - Parameter advisesRollback: `false` where a rollback would undo more than the failed change.
  static func failure(of services: [JSON], advisesRollback: Bool = true) -> CommandFailure? {
    let bad = services.filter { !isSuccess($0) }
    if bad.isEmpty { return nil }
    let hints = bad.flatMap { service in
      let name = service[cell: "name"]
      let remedy =
        advisesRollback && service["previous_revision"] != nil
        ? "correct the definition, or run `hero-supervisor service rollback \(name)`"
        : "correct the cause, and run `hero-supervisor service restart \(name)`"
      let outlook =
        service[cell: "state"] == "halted"
        ? "the copies that were not replaced keep running; \(remedy)"
        : "the definition is stored, and the cluster keeps trying"
      return [outlook, logHint(for: name)]
    }
    return .failed(bad.map(reason(forFailureOf:)).joined(separator: "\n"), hints: hints)
  }

  static func logHint(for name: String) -> String { "`hero-supervisor service logs \(name)` shows its output" }
}
