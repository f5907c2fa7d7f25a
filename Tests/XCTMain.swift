import Testing
import XCTest

// The tests' entry point. Without this file, SwiftPM would index every source file to look for XCTest cases. There are
// none: all tests use Swift Testing.
if CommandLine.arguments.contains("swift-testing") { await Testing.__swiftPMEntryPoint() as Never }
XCTMain([XCTestCaseEntry]()) as Never
