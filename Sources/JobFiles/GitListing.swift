/// What Git knows about a directory. The paths are relative to it.
package struct GitListing {
  package enum Standing {
    /// `HEAD` has files in it.
    case committed(tracked: [String])
    case uncommitted
    /// It is in no repository, or its repository ignores all of it.
    case outside
  }

  let standing: Standing
  let ignored: [String]
  let submodules: [String]

  package init(_ standing: Standing, ignored: [String], submodules: [String]) {
    (self.standing, self.ignored, self.submodules) = (standing, ignored, submodules)
  }
}
