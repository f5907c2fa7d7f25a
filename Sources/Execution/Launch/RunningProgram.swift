import EventLoop

/// The files of this program. Create it at startup: once a file has been replaced, the kernel no longer reports its path.
struct RunningProgram: Sendable {
  let path = Sandbox.realPath("/proc/self/exe") ?? ""
  /// The program and its shared libraries, unless every sandbox shows them anyway.
  let filesToMount: Set<String>

  init() {
    let mapped = KernelFiles.lines("/proc/self/maps").compactMap { line -> String? in
      let fields = line.split(separator: " ", maxSplits: 5)
      return fields.count == 6 && fields[1] == "r-xp" ? String(fields[5].drop { $0 == " " }) : nil
    }
    filesToMount = Set(mapped).filter { file in
      file.hasPrefix("/") && !Sandbox.systemPaths.contains { Sandbox.path(file, isIn: $0) }
    }
  }
}
