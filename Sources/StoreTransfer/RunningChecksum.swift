import COpenSSL
import ExactText

/// An incremental SHA-256 (FIPS 180-4) whose digest can be read at any point without finalizing it.
final class RunningChecksum {
  private let context: OpaquePointer
  /// A copy of `context` that is finalized to read the digest.
  private let scratch: OpaquePointer

  init() {
    context = EVP_MD_CTX_new()!
    scratch = EVP_MD_CTX_new()!
    precondition(EVP_DigestInit_ex(context, EVP_sha256(), nil) == 1, "cannot initialize SHA-256 in OpenSSL")
  }

  deinit {
    EVP_MD_CTX_free(context)
    EVP_MD_CTX_free(scratch)
  }

  /// Returns an independent copy of the current state.
  func copy() -> RunningChecksum {
    let copy = RunningChecksum()
    EVP_MD_CTX_copy_ex(copy.context, context)
    return copy
  }

  func add(_ bytes: ArraySlice<UInt8>) {
    bytes.withUnsafeBytes { _ = EVP_DigestUpdate(context, $0.baseAddress, $0.count) }
  }

  /// 64 hexadecimal digits, as sha256sum(1) prints them.
  var text: String { hexadecimal(firstBytes: 32) }

  /// The first 16 digits of `text`, which `ExportSeal` writes at the end of each line of an export.
  var mark: String { hexadecimal(firstBytes: 8) }

  private func hexadecimal(firstBytes count: Int) -> String {
    EVP_MD_CTX_copy_ex(scratch, context)
    var digest = [UInt8](repeating: 0, count: 32)
    EVP_DigestFinal_ex(scratch, &digest, nil)
    return digest.prefix(count).hexadecimal
  }
}
