// Large output moves between the stores of two nodes in pages (docs/internals/output.md).

extension LocalJobs {
  func outputPage(of id: JobID, from place: PiecePlace) async throws(SupervisorError) -> OutputPage {
    try await mappingStoreErrors(await core.store.outputPage(of: id, from: place, bytes: OutputPage.bytes))
  }

  package func add(_ page: OutputPage, to id: JobID) async throws(SupervisorError) {
    try await mappingStoreErrors(await core.store.add(page, to: id))
  }

}
