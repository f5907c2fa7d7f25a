import EventLoop
import ExactText
import JSONRPC
import Supervisor

// Encodes jobs in the JSON format of the API contract, `openrpc.json`.

extension JSON {
  /// The contract's `Job`.
  static func job(_ record: JobRecord) -> JSON {
    .object(JSONObject(members: ListedField.contract.map { ($0.rawValue, job(record, $0) ?? .null) }))
  }

  /// Encodes one field of a job. Returns `nil` for an absent `result` or `not_before`.
  static func job(_ record: JobRecord, _ field: ListedField) -> JSON? {
    let job = record.job
    return switch field {
    case .id: .string(job.id.rawValue)
    case .callerID: .string(job.callerID)
    case .contextID: .string(job.contextID)
    case .payload: .string(job.payload)
    case .runner: .string(job.runner.rawValue)
    case .executor: .string(job.executor.rawValue)
    case .timeout: number(job.timeoutSeconds)
    case .environment: environment(job.environment)
    case .createdAt: time(record.createdAt)
    case .updatedAt: time(record.updatedAt)
    case .status: .string(record.status.rawValue)
    case .attempt: .int(Int64(record.attempt))
    case .startedAt: time(record.startedAt)
    case .completedAt: time(record.completedAt)
    case .notBefore: record.notBefore.map { time($0) }
    case .result: record.result.map(result)
    case .command: .string(ShortCommand.text(of: job.payload))
    case .notRun: record.isNotRun ? JSON.bool(true) : Optional.none
    case .skipped: record.isSkipped ? JSON.bool(true) : Optional.none
    case .unused: record.isUnused ? JSON.bool(true) : Optional.none
    case .arraySize: job.options?.arraySize.map { JSON.int(Int64($0)) }
    case .run:
      job.runMark.map { mark -> JSON in
        [
          "template": .string(mark.template.rawValue), "id": .string(mark.run.rawValue),
          "role": .string(mark.role.rawValue),
        ]
      }
    case .always: job.rules.always ? true : nil
    case .after:
      job.options.flatMap { $0.after.isEmpty ? Optional.none : JSON.array($0.after.map { .string($0.rawValue) }) }
    }
  }

  /// Writes the result of `job.status` without building a JSON tree, since this is the most frequently called method.
  /// - Parameter onHold: why the job's queue is currently not starting jobs.
  static func write(_ job: JobSummary, onHold: String?, into bytes: inout [UInt8]) {
    func add(_ text: StaticString) {
      bytes.append(contentsOf: UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }
    func add(_ name: StaticString, _ time: Timestamp?) {
      add(name)
      guard let time else { return add("null") }
      add("\"")
      time.write(into: &bytes)
      add("\"")
    }
    add(#"{"job_id":"#)
    JSON.write(job.id.rawValue, into: &bytes)
    add(#","status":"#)
    JSON.write(job.status.rawValue, into: &bytes)
    add(#","created_at":"#, job.createdAt)
    add(#","started_at":"#, job.startedAt)
    add(#","completed_at":"#, job.completedAt)
    if let onHold {
      add(#","on_hold":"#)
      JSON.write(onHold, into: &bytes)
    }
    add("}")
  }

  /// The answer of `job.run` and `job.result`.
  static func result(_ result: JobResult) -> JSON {
    switch result {
    case .success(let output): ["success": .string(output)]
    case .error(let reason): ["error": .string(reason)]
    }
  }

  /// Encodes whole seconds as an integer, which is how clients send them.
  private static func number(_ seconds: Double) -> JSON {
    seconds == seconds.rounded() ? .int(Int64(seconds)) : .double(seconds)
  }
}
