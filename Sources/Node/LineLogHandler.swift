import Configuration
import Glibc
import Logging
import Supervisor

/// Writes each event to standard error as one line with one write(2), so that lines from different threads never mix
/// and a crash loses nothing. `LogLine` does the formatting.
///
///     LoggingSystem.bootstrap { LineLogHandler(label: $0, configuration: configuration.log) }
package struct LineLogHandler: LogHandler {
  package var logLevel: Logger.Level
  package var metadata: Logger.Metadata = [:]
  package var metadataProvider: Logger.MetadataProvider?
  let label: String
  let format: LogConfiguration.Format
  private let write: @Sendable ([UInt8]) -> Void

  /// Creates a handler with the configured level and format.
  /// - Parameter write: receives each formatted line, including its newline.
  package init(
    label: String, configuration: LogConfiguration,
    write: @escaping @Sendable ([UInt8]) -> Void = { LineLogHandler.writeToStandardError($0) }
  ) {
    self.label = label
    self.write = write
    logLevel = configuration.level
    format = configuration.format
  }

  package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  package func log(event: LogEvent) {
    var fields = event.metadata ?? [:]
    if let provided = metadataProvider?.get() { fields.merge(provided) { own, _ in own } }
    if !metadata.isEmpty { fields.merge(metadata) { own, _ in own } }
    if let error = event.error { fields["error"] = "\(error)" }
    let line = LogLine(time: .now, level: event.level, message: event.message.description, fields: fields)
    write(line.bytes(format))
  }

  /// Writes a line with one write(2), continuing after a partial write (a full pipe).
  package static func writeToStandardError(_ line: [UInt8]) {
    line.withUnsafeBytes { bytes in
      var rest = bytes[...]
      while !rest.isEmpty {
        let count = Glibc.write(STDERR_FILENO, UnsafeRawBufferPointer(rebasing: rest).baseAddress, rest.count)
        if count > 0 {
          rest = rest.dropFirst(count)
        } else if errno != EINTR {
          return
        }
      }
    }
  }
}
