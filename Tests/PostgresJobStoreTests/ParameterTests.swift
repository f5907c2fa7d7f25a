import Testing

@testable import PostgresJobStore

struct ParameterTests {
  @Test func `a time is in microseconds since 2000`() {
    #expect(Parameter.time(946_684_800_001).bytes == [0, 0, 0, 0, 0, 0, 0x03, 0xE8])
  }

  @Test func `an array distinguishes NULL from empty text`() {
    // Dimensions, the flag for NULLs, element type, count and lower bound.
    let header: [UInt8] = [0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 25, 0, 0, 0, 3, 0, 0, 0, 1]
    let elements: [UInt8] = [0, 0, 0, 1, 0x61, 255, 255, 255, 255, 0, 0, 0, 0]
    #expect(Parameter.texts(["a", nil, ""]).bytes == header + elements)
    #expect(Parameter.texts([]).bytes == [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 25])
  }
}
