import ArgumentParser

extension ParsableArguments {
  /// The long names of the options that were given, also in nested groups. It is for options without defaults, whose
  /// names follow from their properties.
  var givenFlags: [String] {
    Mirror(reflecting: self).children.flatMap { label, property -> [String] in
      guard let value = (property as? any ParsedProperty)?.parsedValue else { return [] }
      if let group = value as? any ParsableArguments { return group.givenFlags }
      // An omitted option is nil, an empty array, or false.
      let isGiven = type(of: value) == Bool.self ? value as? Bool == true : !Mirror(reflecting: value).children.isEmpty
      return isGiven ? [Self.flag(ofProperty: label ?? "")] : []
    }
  }

  /// Turns `_uniqueFor` into `--unique-for`.
  private static func flag(ofProperty label: String) -> String {
    zip(label, label.dropFirst()).reduce("--") {
      $0 + ($1.0.isLowercase && $1.1.isUppercase ? "-" : "") + $1.1.lowercased()
    }
  }
}

private protocol ParsedProperty {
  var parsedValue: Any { get }
}

extension Option: ParsedProperty { fileprivate var parsedValue: Any { wrappedValue } }
extension Flag: ParsedProperty { fileprivate var parsedValue: Any { wrappedValue } }
extension OptionGroup: ParsedProperty { fileprivate var parsedValue: Any { wrappedValue } }
