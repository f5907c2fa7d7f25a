import ExactText
import JobModel

// Notes which version of each secret a service's copies have got.

extension ServiceWriter {
  /// The secrets that have changed since the service's copies began, sorted.
  package func staleSecrets(of service: Service) -> [String] {
    guard service.shouldRun, service.count > 0 else { return [] }
    return service.current.secrets.filter { name, version in
      vault.version(of: name.rawValue, runner: service.runner) ?? version != version
    }.keys.sorted().map(\.rawValue)
  }

  /// Returns the record's body. If all copies are about to start, it has the present versions.
  func body(of service: Service, over present: Service?) -> [UInt8] {
    let running = present.flatMap { $0.shouldRun && $0.count > 0 ? [$0.current.id, $0.previous?.id] : nil } ?? []
    guard service.shouldRun, service.count > 0, !running.contains(service.current.id) else { return service.body }
    var result = service
    result.current.secrets = [:]
    for name in service.current.program.secretNames {
      result.current.secrets[ExactText(name)] = vault.version(of: name, runner: service.runner)
    }
    return result.body
  }
}
