import Testing

@testable import Execution

struct SystemCallFilterTests {
  @Test func `the filter checks the architecture first, and fits the kernel's limit`() throws {
    let bytes = try SystemCallFilter.compiled()
    // BPF_LD | BPF_W | BPF_ABS of `seccomp_data.arch`; BPF_MAXINSNS is 4,096.
    let loadArchitecture: [UInt8] = [0x20, 0, 0, 0, 4, 0, 0, 0]
    #expect(bytes.starts(with: loadArchitecture))
    #expect(bytes.count.isMultiple(of: 8))
    #expect(bytes.count / 8 <= 4096)
  }
}
