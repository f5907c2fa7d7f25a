import ArgumentParser
import JSONRPC
import NodeSettings
import Terminal

/// `hero-supervisor cluster keygen`: generates a key for `cluster.keys`, without contacting a node.
struct ClusterKeygen: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "keygen", abstract: "Generate a key for cluster.keys.",
    discussion: """
      Prints 256 random bits as 64 hexadecimal digits, or appends them to a key file.
      A node encrypts with the first key of its file and decrypts with any, so move a
      key to the top only once every node has it. For key rotation without downtime,
      see docs/operations/keys-and-tls.md.

      EXAMPLES
        hero-supervisor cluster keygen
        hero-supervisor cluster keygen --file cluster.keys
      """)

  @Option(
    help: ArgumentHelp("The key file to append to; created with mode 0600 if missing.", valueName: "file"),
    completion: .file())
  var file: String?

  @Flag(help: "Print JSON.") var json = false

  func run() throws {
    let key = ClusterKey.random()
    guard let file else {
      return StandardStreams.out(
        json ? JSON.object(["key": .string(key.revealHexadecimal())]).pretty() : key.revealHexadecimal() + "\n")
    }
    let count = try ClusterKeyFile.add(key, to: file)
    if json { return StandardStreams.out(json: ["file": .string(file), "keys": .int(Int64(count))]) }
    StandardStreams.out(count == 1 ? "wrote a key to \(file)\n" : "added a key to \(file), which has \(count) now\n")
  }
}
