import Testing

@testable import NodeSettings

/// When a certificate is warned of.
@Suite("The validity of a certificate", .timeLimit(.minutes(5)))
struct CertificateValidityTests {
  @Test("is warned of within 30 days of its end, after it, and before its beginning")
  func warnings() {
    let day: Int64 = 86_400
    let validity = CertificateValidity(notBefore: 1000 * day, notAfter: 1100 * day)
    #expect(validity.warning(at: 1001 * day) == nil && validity.warning(at: 1070 * day) == nil)
    #expect(
      validity.warning(at: 1070 * day + 1)
        == "the certificate expires in 29 days, on 1973-01-05T00:00:00.000Z; renew it")
    #expect(validity.warning(at: 1100 * day)?.contains("expires in 0 days") == true)
    #expect(validity.warning(at: 1100 * day + 1)?.contains("expired on 1973-01-05") == true)
    #expect(validity.warning(at: 1000 * day - 1)?.contains("valid from 1972-09-27") == true)
  }
}
