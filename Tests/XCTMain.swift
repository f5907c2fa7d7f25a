import Glibc
import Testing
import XCTest

// The tests' entry point. Without this file, SwiftPM would index every source file to look for XCTest cases. There are
// none: all tests use Swift Testing.

// Because of this file, plain `swift test` starts only XCTest, without arguments. That run goes to pytest, since many
// suites need a process of their own, root or a quiet machine.
if CommandLine.arguments.count == 1 {
  let script = "\(#filePath.dropLast("Tests/XCTMain.swift".count))Tests/Runner/plain_swift_test.py"
  execv("/usr/bin/python3", [strdup("/usr/bin/python3"), strdup(script), nil])
  fatalError("cannot run /usr/bin/python3, which `make test` installs")
}
if CommandLine.arguments.contains("swift-testing") { await Testing.__swiftPMEntryPoint() as Never }
if !CommandLine.arguments.contains("--dump-tests-json") { print("note: --filter needs --enable-swift-testing") }
XCTMain([XCTestCaseEntry]()) as Never
