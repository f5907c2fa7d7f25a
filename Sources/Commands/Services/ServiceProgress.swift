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
    if !noWait { service = try await Self.wait(for: service, at: node) }
    if ["service.create", "service.update"].contains(method) { Self.printWarnings(of: service) }
    Self.warn(ofUnreachableIn: [service])
    StandardStreams.out(client.json ? service.pretty() : Self.summary(of: service) + "\n")
    if !noWait { try Self.requireSuccess(of: [service]) }
  }

  /// Waits for the changed services of a file, and for those whose earlier change is incomplete.
  /// - Parameter shown: the warnings that were printed already.
  func follow(applied names: [String], changed: Set<String>, shown: [JSON], _ client: ClientOptions) async throws {
    if noWait || names.isEmpty { return }
    let node = try NodeConnection.open(client)
    var outcomes: [JSON] = []
    for name in names {
      let service = try await node.poll("service.get", ["name": .string(name)])
      guard changed.contains(name) || !["running", "stopped"].contains(service[cell: "state"]) else { continue }
      let outcome = try await Self.wait(for: service, at: node)
      if !client.json { StandardStreams.out(Self.summary(of: outcome) + "\n") }
      Self.printWarnings(of: outcome, except: shown)
      outcomes.append(outcome)
    }
    Self.warn(ofUnreachableIn: outcomes)
    try Self.requireSuccess(of: outcomes)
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
        let line = summary(of: service) + (service["reason"]?.stringValue.map { " (\($0.printable()))" } ?? "")
        if line != shown { StandardStreams.error("\(line)\n") }
        shown = line
      }
      try await Task.sleep(for: .milliseconds(200))
      service = try await node.poll("service.get", ["name": .string(first[cell: "name"])])
    }
  }

  /// Whether all copies are up, and none has restarted since `first`. Their cause may have been corrected.
  private static func hasOnlyEarlierFailures(_ service: JSON, than first: JSON) -> Bool {
    func restarts(_ service: JSON) -> [JSON?] { service["copies"]?.elements.map { $0["restarts"] } ?? [] }
    return service["ready"] == service["desired"] && restarts(service) == restarts(first)
  }

  private static func requireSuccess(of services: [JSON]) throws(CommandFailure) {
    let bad = services.filter { !["running", "stopped"].contains($0[cell: "state"]) }
    guard let first = bad.first else { return }
    let reasons = bad.map { "service \($0[cell: "name"]) is \($0[cell: "state"]): \($0[cell: "reason"])" }
    let name = first[cell: "name"]
    let remedy =
      first["previous_revision"] == nil
      ? "correct the cause, and run `hero-supervisor service restart \(name)`"
      : "correct the definition, or run `hero-supervisor service rollback \(name)`"
    let outlook =
      first[cell: "state"] == "halted"
      ? "the copies that were not replaced keep running; \(remedy)"
      : "the definition is stored, and the cluster keeps trying"
    throw .failed(
      reasons.joined(separator: "\n"),
      hints: [outlook, "`hero-supervisor service logs \(name)` shows its output"])
  }
}
