import EventLoop
import Glibc

/// Where the files of this program are installed. An upgrade may have replaced them.
enum RunningProgram {
  static let path: String = {
    var bytes = [UInt8](repeating: 0, count: Int(PATH_MAX))
    let count = bytes.withUnsafeMutableBytes { readlink("/proc/self/exe", $0.baseAddress!, $0.count) }
    return installedPath(String(decoding: bytes[..<max(0, count)], as: UTF8.self)[...])
  }()

  /// The program and its shared libraries, unless every sandbox shows them anyway.
  static let filesToMount: Set<String> = {
    let mapped = KernelFiles.lines("/proc/self/maps").compactMap { line -> String? in
      let fields = line.split(separator: " ", maxSplits: 5)
      return fields.count == 6 && fields[1] == "r-xp" ? installedPath(fields[5].drop { $0 == " " }) : nil
    }
    return Set(mapped).filter { file in
      file.hasPrefix("/") && !Sandbox.systemPaths.contains { Sandbox.path(file, isIn: $0) }
    }
  }()

  private static func installedPath(_ reported: Substring) -> String {
    let mark = " (deleted)"
    return String(reported.hasSuffix(mark) ? reported.dropLast(mark.count) : reported)
  }
}
