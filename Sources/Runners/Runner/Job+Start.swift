import Shell

extension Job {
  /// Returns the job with its item and, for a condition, its wrapped script. That form is never stored.
  func prepared(adding variables: [VariableName: String]) -> Job {
    var environment = environment.merging(variables) { $1 }
    if let item = branch?.item { environment[VariableName(trusted: "HERO_ITEM")] = item.rawValue }
    let script = isWrappedCondition ? ConditionScript.wrapping(payload, falseStatus: Self.falseStatus) : nil
    return with(payload: script, environment: environment)
  }
}
