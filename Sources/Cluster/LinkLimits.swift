/// Resource limits and timeouts for peer links and unauthenticated connections.
struct LinkLimits: Sendable {
  /// The timeout for connecting, and again for the handshake.
  var handshakeTimeout = Duration.seconds(5)
  /// The maximum number of pending inbound handshakes; one more evicts the oldest. Legitimate ones take milliseconds.
  var pendingHandshakes = 256

  /// The TCP maximum segment size: the minimum IPv6 MTU less two headers (RFC 8200, section 5: 1280 bytes). Many
  /// tunnels and overlays silently drop larger packets, and a system without `net.ipv4.tcp_mtu_probing` then
  /// retransmits the same segment until the link times out.
  var segmentBytes: Int32 = 1220

  /// The maximum number of requests from one peer that are arriving or executing. A call that only waits for a job's
  /// result counts too.
  var serving = 16_384
  /// The maximum total size of those requests. A single request may use all of it.
  var requestBytes = Frame.maximumMessageBytes
  /// The total size of unsent responses above which a slow peer's new calls are refused. A single response may still
  /// have the maximum message size.
  var answerBytes = Frame.maximumMessageBytes
  /// The limit on framed bytes that the socket has not accepted yet; at the limit, sending a control frame, such as a
  /// pong or a refusal, ends the link. Messages that wait in the outbox do not count, so only a peer that provokes
  /// control frames without reading them reaches it.
  var controlBytes = 16 << 20

  /// How long a peer that owes a response may be silent before it is pinged; also the timeout of that ping.
  var pingTimeout = Duration.seconds(5)
  /// The keepalive interval of an idle link, so that a connection that a middlebox dropped is replaced before it is
  /// needed.
  var keepaliveInterval = Duration.seconds(15)
  /// How long a peer may read nothing before it is disconnected to free the data queued for it.
  var stallTimeout = Duration.seconds(10)
  /// How late a timer may fire. A longer delay means that this process was paused, for example by SIGSTOP or an
  /// overloaded machine, and the peer must not be blamed for the silence during that time.
  var pauseTolerance = Duration.seconds(1)
  /// How long a member has to answer a ping before another process may take over its name. A joining node also waits
  /// this long for a link to a member that has its name.
  var nameConflictTimeout = Duration.seconds(2)
  /// How long to wait for the last bytes to be delivered when a node stops.
  var closeTimeout = Duration.milliseconds(200)
}
