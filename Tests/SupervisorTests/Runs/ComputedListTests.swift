import Testing

@testable import Jobs

struct ComputedListTests {
  @Test(arguments: [
    ("a\nb c\n", ["a", "b c"]), ("\u{FEFF}a\r\n\r\n \nb", ["a", "b"]), ("", []), (" é\r$(x) ", [" é", "$(x) "]),
  ])
  func `each line that is not blank is an item`(output: String, items: [String]) throws {
    #expect(try ComputedList.items(of: Array(output.utf8), atMost: 2) == items)
  }

  @Test(arguments: [
    (Array("a\nb\nc".utf8), "has 3 lines, but the array's max is 2"), ([0x61, 0x0A, 0], "a NUL in line 2"),
    ([0xFF], "not UTF-8"), ([UInt8](repeating: 0x61, count: 4097), "more than 4096 bytes in line 1"),
  ])
  func `a list that cannot be used whole is refused`(output: [UInt8], remark: String) {
    let fault = #expect(throws: ListFault.self) { try ComputedList.items(of: output, atMost: 2) }
    #expect(fault?.remark.contains(remark) == true)
  }

  @Test func `a task's items are the elements of its list`() throws {
    let value = Array(#"["a\nb", 7, {"k": 1}]"#.utf8)
    #expect(try ComputedList.items(ofJSON: value, atMost: 3) == ["a\nb", "7", #"{"k":1}"#])
    #expect(throws: ListFault.self) { try ComputedList.items(ofJSON: Array("null".utf8), atMost: 3) }
  }
}
