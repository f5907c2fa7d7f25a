/// Formats a number with its noun in singular or plural: `1 job`, `2 jobs`.
func counted(_ number: Int, _ noun: String) -> String { "\(number) \(noun)\(number == 1 ? "" : "s")" }

/// Lists the first names, and counts the rest: `a, b and 3 more`.
func listing(_ names: [String], atMost limit: Int) -> String {
  names.prefix(limit).joined(separator: ", ") + (names.count > limit ? " and \(names.count - limit) more" : "")
}
