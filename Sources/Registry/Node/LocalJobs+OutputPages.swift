// Large output moves between the stores of two nodes in pages (docs/internals/output.md).

extension LocalJobs {
  func outputPage(of id: JobID, from place: PiecePlace) async throws(SupervisorError) -> OutputPage {
    let store = try pagedStore()
    return try await mappingStoreErrors(await store.outputPage(of: id, from: place, bytes: OutputPage.bytes))
  }

  func add(_ page: OutputPage, to id: JobID) async throws(SupervisorError) {
    let store = try pagedStore()
    try await mappingStoreErrors(await store.add(page, to: id))
  }

  private func pagedStore() throws(SupervisorError) -> any PagedOutputStore {
    guard let store = services.abilities.full else {
      throw .nodeUnavailable(nil, "the store of node \(node) cannot copy output in pages")
    }
    return store
  }
}
