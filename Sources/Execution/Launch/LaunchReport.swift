import EventLoop
import Glibc

/// What a launcher wrote about its job.
package enum LaunchReport: Hashable, Sendable {
  /// The job's main process exited or was ended by a signal. `hasSurvivors` is set if the launcher could not kill all
  /// other processes of the job.
  case ended(ExitStatus, hasSurvivors: Bool)
  /// The command could not be started.
  case failed(UVError)
  /// The launcher was killed before it could write a report.
  case missing

  private static let size = 5 * 8
  /// `STEP_HANDOVER` of launcher.h.
  private static let handOverStep: UInt64 = 12

  init(from file: MemoryFile, command: String) {
    self.init(file.read(at: LaunchOrder.reportOffset, count: Self.size), command: command)
  }

  /// - Parameter bytes: the five 64-bit report fields of the launch order's header (launcher.h), from `failed_step` on.
  init(_ bytes: [UInt8], command: String) {
    guard bytes.count == Self.size else {
      self = .missing
      return
    }
    let numbers = bytes.withUnsafeBytes { bytes in
      (0..<5).map { bytes.loadUnaligned(fromByteOffset: $0 * 8, as: UInt64.self) }
    }
    let (failedStep, errorCode) = (numbers[0], numbers[1])
    let (hasEnded, waitStatus, hasSurvivors) = (numbers[2] != 0, numbers[3], numbers[4] != 0)
    if failedStep != 0 {
      self = .failed(
        UVError(errno: Int32(truncatingIfNeeded: errorCode), operation: Self.operation(failedStep, command)))
    } else if hasEnded {
      self = .ended(ExitStatus(waitStatus: Int32(truncatingIfNeeded: waitStatus)), hasSurvivors: hasSurvivors)
    } else {
      self = .missing
    }
  }

  /// The error of a command that was not started because `LaunchOrder.deadline` had passed.
  package static let tooLate = UVError(errno: ETIMEDOUT, operation: "start before the node's lease is over")

  /// The error of a job that was sent to an idle launcher which ended before it took the job. Like a shortage, it
  /// returns the job to its queue.
  static let notTaken = UVError(errno: EAGAIN, operation: "hand the job to a launcher")

  /// The operation of an error that `LaunchOrder.startDirectory` has caused.
  static let enteringDirectory = "enter the directory"

  /// Returns an encoded order with `notTaken` as its report, which stays until the launcher takes the job.
  static func markedNotTaken(_ order: [UInt8]) -> [UInt8] {
    var order = order
    [handOverStep, UInt64(EAGAIN)].withUnsafeBytes {
      order.replaceSubrange(LaunchOrder.reportOffset..<LaunchOrder.reportOffset + $0.count, with: $0)
    }
    return order
  }

  /// Describes the step at which the launcher failed, for an error message. The numbers are `enum step` of launcher.h.
  private static func operation(_ step: UInt64, _ command: String) -> String {
    switch step {
    case 1: "read the launch order"
    case 2: "start a process"
    case 3: "make a session"
    case 4: "set limits"
    case 5: "change the user"
    case 6: "give up privileges"
    case 8: "make the namespaces of a sandbox"
    case 9: "make the root directory of a sandbox"
    case 10: "filter system calls"
    case 11: tooLate.operation
    case handOverStep: notTaken.operation
    case 13: "confine the job"
    case 14: enteringDirectory
    default: "run \(command)"
    }
  }
}
