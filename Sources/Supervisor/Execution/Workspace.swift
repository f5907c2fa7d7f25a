import EventLoop
import Glibc

/// A job's private resources: a working directory, a payload file if its executor needs one, and a control group where
/// available. They are created before the process starts, and removed with all contents after it ends.
///
///     let workspace = Workspace(in: workspaces, for: executor, groups)
///     let (payloadFile, group) = try await workspace.make(payload: job.payload)
///     // … run the child in `workspace.path` …
///     await workspace.remove(group)
struct Workspace: Sendable {
  private let workspaces: Workspaces
  private let executor: ProcessExecutor
  private let groups: ControlGroups?
  private let name = FileName.random()

  init(in workspaces: Workspaces, for executor: ProcessExecutor, _ groups: ControlGroups? = nil) {
    self.workspaces = workspaces
    self.executor = executor
    self.groups = groups
  }

  /// The child's working directory. The node itself accesses it only through descriptors.
  var path: String { "\(workspaces.path)/\(name)" }

  private var passesFile: Bool { executor.configuration.payload == .file }
  /// The payload's file, beside the directory and not in it.
  private var payloadName: FileName { FileName("\(name).payload") }
  /// The workspace's entries in the work directory. `Workspaces.remove` expects the job's own directory last.
  private var names: [FileName] { passesFile ? [payloadName, name] : [name] }

  /// Creates the directory, the payload's file and the control group. Call `remove` afterwards, even on failure.
  /// - Returns: the path of the payload's file, and the control group.
  func make(payload: String) async throws(UVError) -> (file: String?, group: ControlGroups.Group?) {
    // Mark the entries as in use before they exist, so that the sweep does not remove them.
    await workspaces.hold(names)
    let directory = workspaces.directory
    // Write a large payload separately, so that it does not block `workspaces.changes`, which all jobs share.
    let isLarge = passesFile && payload.utf8.count > 65_536
    if isLarge {
      do {
        try await workspaces.loop.blocking {
          try makeDirectory(in: directory)
          try write(payload, in: directory)
        }
      } catch {
        throw error as? UVError ?? UVError(errno: EIO, operation: "write \(path)")
      }
    }
    let group = try await workspaces.changes.run { () throws(UVError) -> ControlGroups.Group? in
      if !isLarge {
        try makeDirectory(in: directory)
        if passesFile { try write(payload, in: directory) }
      }
      // Create the group last: it would leak if a later step failed.
      return try groups?.make(.random(), limits: executor.configuration.limits.group)
    }
    return (passesFile ? "\(workspaces.path)/\(payloadName)" : nil, group)
  }

  /// Removes the resources. Returns even if that fails; `Workspaces` retries later.
  func remove(_ group: ControlGroups.Group? = nil) async { await workspaces.remove(names, group) }

  private func makeDirectory(in workDirectory: WorkDirectory) throws(UVError) {
    guard mkdirat(workDirectory.descriptor, name.bytes, 0o700) == 0 else {
      throw UVError(errno: errno, operation: "mkdir \(path)")
    }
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
    try WholeWrite.write(Array(payload.utf8), to: descriptor, "write \(path)")
    guard let account = executor.account else { return }
    guard fchown(descriptor, account.uid, account.gid) == 0 else {
      throw UVError(errno: errno, operation: "chown \(path)")
    }
  }
}
