import Glibc
import Logging
import Synchronization

/// The parent cgroup of the jobs that declare memory. It is a sibling of the other jobs' parent, which spares those
/// the memory controller's cost. The first such job creates it, so a node without any never enables the controller.
final class MemoryGroups: Sendable {
  private static let kind = "sized"

  private let parent: String
  private let instance: String
  private let controllers: Set<String>
  private let logger: Logger?
  private let kept: Set<String>
  private let groups = Mutex<ControlGroups?>(nil)
  private let failure = Mutex<String?>(nil)

  /// Kills the orphans of a previous run. Blocks while they exit.
  init(in parent: String, instance: String, controllers: Set<String>, logger: Logger?, sparing kept: Set<String> = []) {
    self.kept = kept
    self.parent = parent
    self.instance = instance
    self.controllers = controllers.union(["memory"])
    self.logger = logger
    let path = ControlGroups.groupPath(in: parent, kind: Self.kind, instance: instance)
    ControlGroups.removeLeftoverGroups(in: path, sparing: kept)
    rmdir(path)
    do throws(ControlGroupsUnavailable) { try ControlGroups.check(self.controllers, in: parent) } catch {
      _ = note(error.reason)
    }
  }

  /// Why the group cannot be created.
  var obstacle: String? { failure.withLock { $0 } }

  /// Returns the group, or `nil` if it cannot be created now. Blocking.
  func prepared() -> ControlGroups? {
    groups.withLock { known in
      if known == nil { known = create() }
      return known
    }
  }

  func remove() { rmdir(ControlGroups.groupPath(in: parent, kind: Self.kind, instance: instance)) }

  private func create() -> ControlGroups? {
    do throws(ControlGroupsUnavailable) {
      let made = try ControlGroups(
        in: parent, instance: instance, controllers: controllers, kind: Self.kind, sparing: kept)
      _ = note(nil)
      return made
    } catch {
      if note(error.reason) { logger?.warning("declared memory is only counted", metadata: ["reason": "\(error)"]) }
      return nil
    }
  }

  /// Returns whether the obstacle has changed.
  private func note(_ reason: String?) -> Bool { failure.withLock { exchange(&$0, with: reason) != reason } }
}
