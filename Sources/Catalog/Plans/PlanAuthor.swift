import JSONRPC
import JobModel

/// The name and the restrictions of the key that has made a plan. The plan writes with no further rights.
package struct PlanAuthor: Hashable, CatalogAccess {
  package let name: String
  package let runners: Set<RunnerName>?
  package let caller: CallerName?
  package let isAdmin: Bool
  package let limitedSince: Timestamp?

  package init(named name: String, _ access: any CatalogAccess) {
    (self.name, runners, caller) = (name, access.runners, access.caller)
    (isAdmin, limitedSince) = (access.isAdmin, access.limitedSince)
  }

  init?(_ json: JSON?) {
    guard let json, let name = json["name"]?.stringValue, let isAdmin = json["admin"]?.boolValue,
      json["runners"]?.isNull == true || json["runners"]?.strings != nil
    else { return nil }
    (self.name, self.isAdmin) = (name, isAdmin)
    runners = json["runners"]?.arrayValue.map { Set($0.map { RunnerName(trusted: $0.stringValue ?? "") }) }
    caller = json["caller"]?.stringValue.map(CallerName.init(trusted:))
    limitedSince = json["since"]?.intValue.map { Timestamp(milliseconds: $0) }
  }

  var stored: JSON {
    [
      "name": .string(name), "admin": .bool(isAdmin), "caller": JSON(text: caller?.rawValue),
      "runners": runners.map { JSON(strings: $0.sorted().map(\.rawValue)) } ?? .null,
      "since": limitedSince.map { .int($0.milliseconds) } ?? .null,
    ]
  }
}
