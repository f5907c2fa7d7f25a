import EventLoop
import Glibc
import Synchronization

/// A job's private resources: a working directory, a payload file if its executor needs one, and a control group where
/// available. They are created before the process starts, and removed with all contents after it ends.
///
///     let workspace = Workspace(in: workspaces, for: executor, groups)
///     let group = try await workspace.make()
///     let payloadFile = try await workspace.write(payload: job.payload)
///     // … run the child in `workspace.path` …
///     await workspace.remove(group)
package final class Workspace: Sendable {
  private let workspaces: Workspaces
  private let executor: ProcessExecutor
  private let groups: ControlGroups?
  let name: FileName
  /// What `make` has written to the payload's file.
  private let writtenPayload = Mutex<String?>(nil)

  /// A larger payload must not block `workspaces.changes`, which all jobs share.
  private static var smallPayloadBytes: Int { 65_536 }

  package init(
    in workspaces: Workspaces, for executor: ProcessExecutor, _ groups: ControlGroups? = nil,
    named name: FileName = .random()
  ) {
    self.name = name
    self.workspaces = workspaces
    self.executor = executor
    self.groups = groups
  }

  /// The child's working directory. The node itself accesses it only through descriptors.
  package var path: String { "\(workspaces.path)/\(name)" }

  private var passesFile: Bool { executor.configuration.payload == .file }
  /// The payload's file, beside the directory and not in it.
  private var payloadName: FileName { FileName("\(name).payload") }
  /// The workspace's entries in the work directory. `Workspaces.remove` expects the job's own directory last.
  private var names: [FileName] { passesFile ? [payloadName, name] : [name] }

  /// Creates the directory and the control group. Call `remove` afterwards, even on failure.
  /// - Parameter payload: written now if it is small, so that `write(payload:)` need not wait for another thread.
  /// - Returns: the control group, if jobs get any.
  package func make(
    expecting payload: String? = nil, declaredMemory: Int? = nil
  ) async throws(UVError) -> ControlGroups.Group? {
    // Mark the entries as in use before they exist, so that the sweep does not remove them.
    await workspaces.hold(names)
    return try await workspaces.changes.run { [self] () throws(UVError) -> ControlGroups.Group? in
      try makeDirectory(in: workspaces.directory)
      if passesFile, let payload, payload.utf8.count <= Self.smallPayloadBytes {
        try write(payload, in: workspaces.directory)
        writtenPayload.withLock { $0 = payload }
      }
      // Create the group last: it would leak if a later step failed.
      return try groups?.make(.random(), limits: executor.configuration.limits.group, declaredMemory: declaredMemory)
    }
  }

  /// In place of `make`: takes over the entries that a restart in place has kept.
  func adopt() async {
    await workspaces.hold(names)
    for name in names { workspaces.directory.track(name) }
  }

  /// After `make`: writes the payload to a file, if the executor reads it from one.
  /// - Returns: the path of that file.
  package func write(payload: String) async throws(UVError) -> String? {
    guard passesFile else { return nil }
    let directory = workspaces.directory
    let file = "\(workspaces.path)/\(payloadName)"
    if let written = writtenPayload.withLock({ $0.take() }) {
      if written.utf8.elementsEqual(payload.utf8) { return file }
      // The job was deleted and submitted again under the same id.
      await workspaces.changes.run { [payloadName] in _ = unlinkat(directory.descriptor, payloadName.bytes, 0) }
    }
    if payload.utf8.count <= Self.smallPayloadBytes {
      try await workspaces.changes.run { [self] () throws(UVError) in try write(payload, in: directory) }
    } else {
      try await SideThreads.files.run { [self] () throws(UVError) in try write(payload, in: directory) }
    }
    return file
  }

  /// After `make`: writes a small file into the directory, for the executor's user alone.
  /// - Returns: its path.
  func write(_ bytes: [UInt8], as file: String) async throws(UVError) -> String {
    let target = "\(path)/\(file)"
    try await workspaces.changes.run { [self] () throws(UVError) in
      let directory = workspaces.directory.open(name)
      guard directory >= 0 else { throw UVError(errno: errno, operation: "open \(path)") }
      defer { close(directory) }
      let descriptor = openat(directory, file, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0o600)
      guard descriptor >= 0 else { throw UVError(errno: errno, operation: "open \(target)") }
      defer { close(descriptor) }
      try fill(descriptor, at: target, with: bytes)
    }
    return target
  }

  /// Removes the resources. Returns even if that fails; `Workspaces` retries later.
  package func remove(_ group: ControlGroups.Group? = nil) async { await workspaces.remove(names, group) }

  private func makeDirectory(in workDirectory: WorkDirectory) throws(UVError) {
    func make() -> Bool { mkdirat(workDirectory.descriptor, name.bytes, 0o700) == 0 }
    guard make() || errno == ENOENT && workDirectory.recreate() && make() else {
      throw UVError(errno: errno, operation: "mkdir \(path)")
    }
    workDirectory.track(name)
    guard let account = executor.account else { return }
    let descriptor = workDirectory.open(name)
    guard descriptor >= 0 else { throw UVError(errno: errno, operation: "open \(path)") }
    defer { close(descriptor) }
    guard fchown(descriptor, account.uid, account.gid) == 0 else {
      throw UVError(errno: errno, operation: "chown \(path)")
    }
  }

  private func write(_ payload: String, in workDirectory: WorkDirectory) throws(UVError) {
    let path = "\(workspaces.path)/\(payloadName)"
    let flags = O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC
    let descriptor = openat(workDirectory.descriptor, payloadName.bytes, flags, 0o600)
    guard descriptor >= 0 else { throw UVError(errno: errno, operation: "open \(path)") }
    defer { close(descriptor) }
    workDirectory.track(payloadName)
    try fill(descriptor, at: path, with: Array(payload.utf8))
  }

  private func fill(_ descriptor: Int32, at path: String, with bytes: [UInt8]) throws(UVError) {
    try WholeWrite.write(bytes, to: descriptor, "write \(path)")
    guard let account = executor.account else { return }
    guard fchown(descriptor, account.uid, account.gid) == 0 else {
      throw UVError(errno: errno, operation: "chown \(path)")
    }
  }
}
