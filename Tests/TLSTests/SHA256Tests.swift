import TLS
import Testing

@Suite("SHA256")
struct SHA256Tests {
  /// The examples of FIPS 180-4, and the empty message.
  @Test(
    "gives the published digests, also for bytes that are not contiguous",
    arguments: [
      ("", "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"),
      ("abc", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"),
      (
        "abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq",
        "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1"
      ),
    ])
  func digests(message: String, digest: String) {
    let digits = Array(digest)
    let expected = stride(from: 0, to: 64, by: 2).map { UInt8(String(digits[$0...$0 + 1]), radix: 16)! }
    #expect(SHA256.digest(Array(message.utf8)) == expected)
    #expect(SHA256.digest(message.utf8.lazy.map { $0 }) == expected)
  }
}
