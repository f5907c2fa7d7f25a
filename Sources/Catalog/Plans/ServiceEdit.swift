import JobModel

/// The difference between two states of a service, which can be applied to a third. What the two have in common stays as
/// it is found, such as a scale that someone has changed meanwhile.
struct ServiceEdit: Sendable {
  /// `nil` if the service did not exist.
  let from: Service?
  let to: Service

  /// The program that the service gets.
  func program(over present: Service) -> ServiceProgram {
    let wanted = to.current.program
    guard var former = from?.current.program else { return wanted }
    former.release = wanted.release
    guard former.isSame(as: wanted), former.job.rules == wanted.job.rules else { return wanted }
    var kept = present.current.program
    kept.release = wanted.release?.share(of: kept)
    return kept
  }

  /// Whether a service has the program that this edit gives it.
  func isInForce(in present: Service) -> Bool { present.current.program.isSame(as: program(over: present)) }

  /// Changes the settings that need no new revision.
  /// - Parameter sparesOthers: leaves a setting that no longer has its value in `from`.
  func changeSettings(of service: inout Service, sparesOthers: Bool, site: ServiceSite) {
    func value<Value: Equatable>(_ setting: (Service) -> Value) -> Value {
      guard let former = from.map(setting) else { return setting(to) }
      let isSpared = former == setting(to) || sparesOthers && setting(service) != former
      return isSpared ? setting(service) : setting(to)
    }
    (service.nodes, service.count) = (value(\.nodes), value(\.count))
    (service.failover, service.healthyAfterSeconds) = (value(\.failover), value(\.healthyAfterSeconds))
    service.pin.move(to: value(\.pin.node), site: site)
  }

  /// Repeating it changes nothing.
  func applied(to present: Service, _ directory: ServiceDirectory) -> Service {
    let (program, isSettled) = (program(over: present), directory.isSettled(present))
    var result = present
    if !program.isSame(as: present.current.program) {
      result = present.rolledBack(to: program, isSettled: isSettled, at: .now)
      if result.current.id != present.previous?.id { result.current.hasTrial = to.current.hasTrial }
    } else if from?.current.id == present.current.id, to.current.id != present.current.id {
      // Its secrets or its shell have changed.
      result = present.revised(to: program, isSettled: isSettled, at: .now)
    } else if to.current.id == present.current.id {
      result.current.program = program
    }
    changeSettings(of: &result, sparesOthers: false, site: directory.site(of: present))
    return result.resized(since: present)
  }

  /// Treats the edit as an undo: it spares the copies that still have the former program, and what others have changed.
  func restoring(_ present: Service, _ directory: ServiceDirectory) -> Service {
    var program = present.current.program
    if let from, ServiceEdit(from: to, to: from).isInForce(in: present) {
      program = self.program(over: present)
    } else if program.release?.id == from?.current.program.release?.id {
      program.release = to.current.program.release?.share(of: program)
    }
    let isSettled = directory.isSettled(present)
    var result = present
    if !program.isSame(as: present.current.program) || !isSettled && present.previous?.id == to.current.id {
      result = present.rolledBack(to: program, isSettled: isSettled, at: .now)
      result.current.hasTrial = false
    }
    changeSettings(of: &result, sparesOthers: true, site: directory.site(of: present))
    return result.resized(since: present)
  }
}

extension Service {
  /// Dates a change of its resources.
  func resized(since former: Service) -> Service {
    var result = self
    let size = current.program.resources
    if size != former.current.program.resources { result.sizedAt = size.isEmpty ? 0 : Timestamp.now.milliseconds }
    return result
  }
}
