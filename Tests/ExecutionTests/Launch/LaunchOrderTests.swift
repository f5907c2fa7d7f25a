import EventLoop
import Testing

@testable import Execution

struct LaunchOrderTests {
  @Test func `the bytes have the layout that the launcher declares`() throws {
    var order = LaunchOrder(command: ["a", "b"], environment: ["X=1"])
    (order.identity, order.hasGroup, order.limits.cpuSeconds) = ((7, 8), true, 9)
    order.deadline = 99
    let bytes = try order.encoded(in: "/work")
    let header = bytes.withUnsafeBytes { Array($0.bindMemory(to: Int64.self).prefix(19)) }
    let expected: [Int64] = [8, 232, 5, 7, 8, -1, 9, -1, -1, 5, 500, 0, 0, 0, 0, 2, 1, 0, 99]
    #expect(header == expected)
    #expect(String(decoding: bytes[224...], as: UTF8.self) == "a\0b\0X=1\0")
  }

  @Test func `an argument with a NUL byte is rejected`() {
    #expect(throws: UVError.self) { try LaunchOrder(command: ["a", "b\0c"]).encoded(in: "/work") }
  }
}
