import ExactText
import JSONRPC

// Writes the services of a stored plan.

extension ServiceWriter {
  /// - Parameter edits: each says whether it creates a service that does not exist.
  func edit(_ edits: [(edit: ServiceEdit, creates: Bool)], _ access: any CatalogAccess) async throws {
    var new: [ExactText: Service] = [:]
    for (edit, creates) in edits where creates { new[edit.to.key] = await inheritingStop(edit.to) }
    try await change(edits.map(\.edit), access) { [new, directory = host.catalog.services] edit, present in
      present.map { edit.applied(to: $0, directory) } ?? new[edit.to.key]
    }
  }

  func restore(_ edits: [ServiceEdit], _ access: any CatalogAccess) async throws {
    try await change(edits, access) { [directory = host.catalog.services] edit, present in
      present.map { edit.restoring($0, directory) }
    }
  }

  private func change(
    _ edits: [ServiceEdit], _ access: any CatalogAccess,
    _ result: @escaping @Sendable (ServiceEdit, Service?) -> Service?
  ) async throws {
    let byName = Dictionary(edits.map { ($0.to.key, $0) }) { $1 }
    try await records.change([.service], each: edits.map(\.to.key)) { (subject, known, _) throws(JSONRPCError) in
      let (present, edit) = (Service(known), byName[subject.name]!)
      try DefinitionKind.service.requireAccess(to: known, isReadable: present != nil, access)
      if let present { try Self.requireSameRunner(present, edit.to) }
      guard let service = result(edit, present), service != present else { return nil }
      return .set(body: body(of: service, over: present))
    }
  }
}
