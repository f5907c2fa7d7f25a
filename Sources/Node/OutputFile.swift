import EventLoop
import JSON
import Logging
import NodeSettings
import Supervisor
import Terminal

/// Writes the output of jobs and services to `log.output_file`, one JSON object for each line.
struct OutputFile: OutputSink {
  /// Tells the next program that a stalled reader may have a part of a line.
  static let cutVariable = "_HERO_OUTPUT_CUT"

  let file: LineFile
  private let node: NodeName

  /// Returns `nil` without the setting. Blocking.
  init?(_ configuration: NodeConfiguration, on loop: EventLoop) throws(CommandFailure) {
    let log = configuration.log
    guard let path = log.outputFile else { return nil }
    if let audit = log.auditFile, log.outputFiles.contains(audit) {
      throw .usage("log.output_file and log.audit_file both use \(audit)")
    }
    let rotation = (log.outputFileMaxBytes, Array(log.outputFiles.dropFirst()))
    let place: LineTarget.Place =
      log.outputFiles.isEmpty ? .standardOutput : .file(path, mode: 0o640, rotation: rotation)
    do throws(FileBytes.Failure) {
      file = try LineFile("output file", at: place, gathersLines: true, on: loop, logger: Logger(label: "output"))
    } catch {
      throw .usage("cannot open log.output_file \(error.path): \(error.reason)")
    }
    node = configuration.nodeName
  }

  func append(_ lines: [UInt8], _ stream: LogStream, of origin: OutputOrigin) {
    var fields: JSONObject = ["time": .string("\(Timestamp.now)"), "node": .string(node.rawValue)]
    switch origin {
    case .job(let id, let runner, let attempt):
      (fields["job"], fields["runner"]) = (.string(id.rawValue), .string(runner.rawValue))
      fields["attempt"] = attempt.map { .int(Int64($0)) } ?? JSON.null
    case .service(let name, let runner, let replica):
      (fields["service"], fields["replica"]) = (.string(name), .int(Int64(replica)))
      fields["runner"] = .string(runner.rawValue)
    }
    fields["stream"] = .string(stream.rawValue)
    let start = Array(JSON.object(fields).serialized().dropLast()) + #","text":"#.utf8
    file.append(lines) { line, block in
      block += start
      JSON.write(String(decoding: line.dropLast(), as: UTF8.self), into: &block)
      block += "}\n".utf8
    }
  }

  /// Call it before the program ends or is replaced.
  /// - Returns: the variables for the next program.
  @discardableResult func flush() -> [String] { file.flush(within: .seconds(2)) ? [] : ["\(Self.cutVariable)=1"] }
}
