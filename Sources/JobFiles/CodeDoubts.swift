import ExactText

/// The paths of a runner's code that may be private if they are sent, or missed if they are not.
package struct CodeDoubts {
  package enum Kind: CaseIterable {
    case untracked, trackedKey, ignoredOutsideRepository, emptySubmodule, pointer, unmatchedInclusion, unmatchedInstall
  }

  private var paths: [Kind: Set<ExactText>] = [:]
  /// Whole sentences about links.
  var links: [String] = []

  private static let mostPaths = 20

  mutating func add(_ kind: Kind, _ path: String) { paths[kind, default: []].insert(ExactText(path)) }

  /// One sentence for each kind, with what settles it.
  package var refusals: [String] {
    Kind.allCases.compactMap { kind in paths[kind].map { Self.sentence(kind, $0.sorted().map(\.rawValue)) } }
      + links.prefix(Self.mostPaths)
  }

  private static func sentence(_ kind: Kind, _ paths: [String]) -> String {
    let rest = paths.count > mostPaths ? " and \(paths.count - mostPaths) more" : ""
    let names = paths.prefix(mostPaths).joined(separator: ", ") + rest
    let choice = "name each in code.include to send it, or in code.exclude to leave it out"
    return switch kind {
    case .untracked: "these files are untracked: \(names); run `git add`, list them in .gitignore, or \(choice)"
    case .trackedKey: "these tracked files may hold keys: \(names); \(choice)"
    case .ignoredOutsideRepository:
      "these files match a .gitignore, but there is no repository to tell whether they were committed: \(names); \(choice)"
    case .emptySubmodule: "these submodules are empty: \(names); run `git submodule update --init`, or \(choice)"
    case .pointer: "these files are Git LFS pointers: \(names); run `git lfs pull`, or \(choice)"
    case .unmatchedInclusion: "code.include matches nothing with \(names); create those files, or remove the pattern"
    case .unmatchedInstall: "code.install.files matches nothing that is sent with \(names); correct the pattern"
    }
  }
}
