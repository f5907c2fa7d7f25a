import ExactText
import JSONRPC
import Supervisor

/// Writes the API's entries as users would: without defaults, and with the keys and values of flags.
enum ShortForm {
  /// The objects whose members may be defaults. The others have the user's names as keys.
  private static let settingObjects = ["job", "backoff", "limit", "unique", "check", "code"]

  /// Returns an entry's settings, without its name.
  static func of(_ entry: JSONObject, _ kind: DefinitionKind, _ section: FileSection) -> JSONObject {
    let isTemplate = kind.noun == DefinitionKind.template.noun
    var fields = withoutDefaults(entry, kind, isNested: !isTemplate)
    fields["name"] = nil
    guard isTemplate else {
      let job = fields["job"]?.objectValue.map { spelled($0, .scheduledJob, isVerbatim: false) }
      fields["job"] = nil
      return JSONObject(members: spelled(fields, section, isVerbatim: false).members + (job?.members ?? []))
    }
    if let steps = fields["steps"]?.objectValue {
      let members = steps.members.map {
        ($0.key, JSON.object(spelled($0.value.objectValue ?? [:], .step, isVerbatim: true)))
      }
      // A node stores a graph, to which the order of the file must add nothing.
      fields["steps"] = Optional.none
      if members.count > 1 { fields["sequential"] = false }
      fields["steps"] = .object(JSONObject(members: members))
    }
    guard let job = fields["job"]?.objectValue.map({ spelled($0, .templateJob, isVerbatim: true) }) else {
      return fields
    }
    // At the top level, a job's `runner` and `strict` would be the template's.
    let staysNested = job.keys.contains(where: Template.fields.contains)
    fields["job"] = staysNested ? .some(.object(job)) : .none
    return staysNested ? fields : JSONObject(members: fields.members + job.members)
  }

  /// Removes each field without which the catalog stores the same, so that no default is stated twice.
  private static func withoutDefaults(_ entry: JSONObject, _ kind: DefinitionKind, isNested: Bool) -> JSONObject {
    func paths(in object: JSONObject) -> [[String]] {
      object.members.flatMap { key, value -> [[String]] in
        guard isNested, settingObjects.contains(key), let inner = value.objectValue else { return [[key]] }
        // A backoff's delay stays, so that it can be written as the flag is.
        return paths(in: inner).filter { key != "backoff" || $0 != ["seconds"] }.map { [key] + $0 }
      }
    }
    guard let stored = kind.definition(of: entry) else { return entry }
    var entry = entry
    for path in paths(in: entry) where !["name", "payload", "cron", "steps"].contains(path[path.count - 1]) {
      var shorter = entry
      shorter.set(nil, at: path[...])
      if kind.definition(of: shorter) == stored { entry = shorter }
    }
    return entry
  }

  /// - Parameter isVerbatim: whether a node stores the fields as they are sent, so that few values may be rewritten.
  private static func spelled(_ given: JSONObject, _ section: FileSection, isVerbatim: Bool) -> JSONObject {
    var members: [(key: String, value: JSON)] = []
    let count = given["max_attempts"]?.intValue.map { Int($0) - 1 } ?? 0
    let retries = count > 0 && RetryFlags.fields(retries: count).members.allSatisfy { given[$0.key] == $0.value }
    for (field, value) in given.members where !value.isNull {
      if retries, field == "retry_on" { continue }
      if retries, field == "max_attempts" {
        members.append(("retries", .int(Int64(count))))
      } else if let key = section.keys.first(where: { $0.field == field }) {
        members.append(
          (key.names[0], isVerbatim && field != "timeout" ? sole(value, key) ?? value : shortened(value, key)))
      } else {
        members.append((field, value))
      }
    }
    return JSONObject(members: members)
  }

  /// Returns the only member of an object, if the key takes that by itself.
  private static func sole(_ value: JSON, _ key: FileKey) -> JSON? {
    let name = key.shape == .backoff ? "seconds" : key.shape == .unique ? "key" : key.shape == .check ? "command" : ""
    return value.objectValue?.count == 1 && !name.isEmpty ? value[name] : .none
  }

  private static func shortened(_ value: JSON, _ key: FileKey) -> JSON {
    switch key.shape {
    case .duration: return duration(value)
    case .backoff: return sole(value, key).map(duration) ?? value
    case .unique, .check:
      let members = (value.objectValue?.members ?? []).map { ($0.key, duration($0.value)) }
      return sole(value, key) ?? .object(JSONObject(members: members))
    case .code: return .object(spelled(value.objectValue ?? [:], .code, isVerbatim: false))
    case .rate: return rate(value).map(JSON.string) ?? value
    case .limit:
      let bound =
        value["rate"] == nil
        ? value["concurrency"]?.text ?? "1" : value["concurrency"] == nil ? value["rate"].flatMap(rate) : nil
      return bound.map { .string("\(value[cell: "key"]):\($0)") } ?? value
    case .pairs where key.field.hasSuffix("resources"):
      guard var amounts = value.objectValue, let bytes = amounts["memory"]?.intValue, bytes > 0,
        let (shift, unit) = [(30, "GiB"), (20, "MiB")].first(where: { bytes.trailingZeroBitCount >= $0.0 })
      else { return value }
      amounts["memory"] = .string("\(bytes >> shift)\(unit)")
      return .object(amounts)
    default: return value
    }
  }

  private static func rate(_ value: JSON) -> String? {
    value["seconds"].flatMap { duration($0).stringValue }.map { "\(value[cell: "starts"])/\($0)" }
  }

  /// Writes whole seconds in their largest exact unit, and leaves any other value.
  private static func duration(_ value: JSON) -> JSON {
    guard let seconds = value.integerValue, seconds > 0 else { return value }
    let (size, unit) = [(86_400, "d"), (3600, "h"), (60, "m")].first { seconds % $0.0 == 0 } ?? (Int64(1), "s")
    return .string("\(seconds / size)\(unit)")
  }
}
