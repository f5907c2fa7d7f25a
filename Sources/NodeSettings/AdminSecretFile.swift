import EventLoop
import ExactText
import Glibc
import JobModel

/// `admin.secret` in the data directory: the generated key of a node with no configured key (mode 0600).
package enum AdminSecretFile {
  /// Returns the file's path, whether or not it exists.
  package static func path(in dataDirectory: String) -> String { "\(dataDirectory)/admin.secret" }

  /// Returns the local node's key, or `nil` if the file is missing, empty or unreadable (e.g. another user's).
  package static func load(from dataDirectory: String) -> Secret? {
    let path = path(in: dataDirectory)
    return try? SecretFile.firstKey(of: FileBytes.read(path, limit: 4096), at: path)
  }

  /// Returns a warning if other users can read the file.
  package static func permissionWarning(in dataDirectory: String) -> String? {
    let path = path(in: dataDirectory)
    return (try? FileBytes.read(path, limit: 4096))?.permissionWarning(at: path)
  }

  /// Returns this node's key, generating it on the first start.
  /// - Throws: if `SecretFile.loadOrCreate` fails or the stored key is too short.
  package static func loadOrCreate(in dataDirectory: String) throws(FileBytes.Failure) -> Secret {
    let path = path(in: dataDirectory)
    let secret = try SecretFile.loadOrCreate(path, bytes: 32)
    guard !secret.isTooShortForKey else {
      throw FileBytes.Failure(
        path: path, reason: "has fewer than \(KeyText.minimumBytes) bytes; remove it", code: EINVAL)
    }
    return secret
  }
}

/// A file of random bits in hexadecimal, readable by its owner only.
package enum SecretFile {
  /// Returns the file's secret, creating the file durably if it is missing.
  /// - Parameter bytes: the number of random bytes in a new secret.
  /// - Throws: on an I/O error, or if the file is empty or writable by other users.
  package static func loadOrCreate(_ path: String, bytes: Int) throws(FileBytes.Failure) -> Secret {
    do throws(FileBytes.Failure) {
      let file = try FileBytes.read(path, limit: 4096)
      guard !file.isWritableByOthers else {
        throw FileBytes.Failure(
          path: path, reason: "is writable by other users (mode \(file.permissions)); remove it", code: EPERM)
      }
      return try firstKey(of: file, at: path)
    } catch {
      guard error.code == ENOENT else { throw error }
    }

    let secret = [UInt8].random(count: bytes).hexadecimal
    do throws(UVError) { try DurableFile.write(Array("\(secret)\n".utf8), to: path) } catch {
      throw FileBytes.Failure(path: path, code: -error.code)
    }
    return Secret(secret)
  }

  fileprivate static func firstKey(of file: FileBytes, at path: String) throws(FileBytes.Failure) -> Secret {
    let text: String
    do throws(TextFile.Failure) { text = try TextFile.decode(file.bytes) } catch {
      throw FileBytes.Failure(path: path, reason: error.reason, code: EINVAL)
    }
    guard let key = KeyText(file: text).keys.first else {
      throw FileBytes.Failure(path: path, reason: "contains no key; remove it", code: EINVAL)
    }
    return Secret(key.text)
  }
}
