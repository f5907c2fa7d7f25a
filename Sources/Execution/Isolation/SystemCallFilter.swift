import CSeccomp
import EventLoop
import Glibc

/// The seccomp(2) filter for sandboxed processes. It allows the calls that ordinary programs use, and denies those that
/// alter isolation, inspect other processes, reach rarely used kernel code or change host settings. The kernel denies
/// most of them to a process without capabilities anyway; this is defence in depth.
///
/// It is compiled once, when a node starts. Calls added by newer kernels are denied until they are known here.
enum SystemCallFilter {
  /// The compiled filter: `struct sock_filter`, 8 bytes each.
  static func compiled() throws(UVError) -> [UInt8] {
    // Without a fixed API level, libseccomp probes the kernel with seccomp(2), which a systemd unit's filter denies.
    // Everything used here exists since Linux 4.14, and a sandbox is tested before use.
    // Level 3 stands for the features of that version (seccomp_api_set(3)).
    seccomp_api_set(3)
    guard let context = seccomp_init(hero_allow) else {
      throw UVError(errno: ENOMEM, operation: "make a filter of system calls")
    }
    defer { seccomp_release(context) }
    // Calls that use another architecture's numbers (32-bit, x32) would bypass every rule below.
    try check(seccomp_attr_set(context, SCMP_FLTATR_ACT_BADARCH, hero_kill))
    // Use a binary tree instead of a list: about ten comparisons per call.
    try check(seccomp_attr_set(context, SCMP_FLTATR_CTL_OPTIMIZE, 2))
    for rule in rules {
      let number = seccomp_syscall_resolve_name(rule.call)
      // -1 means that libseccomp does not know the name; lower values are calls that this architecture lacks.
      guard number != -1 else { throw UVError(errno: ENOSYS, operation: "find the system call \(rule.call)") }
      guard number >= 0 else { continue }
      let action = hero_refuse(UInt16(rule.error))
      try check(seccomp_rule_add_array(context, action, number, UInt32(rule.arguments.count), rule.arguments))
    }
    for number in firstUnknown...lastUnknown {
      try check(seccomp_rule_add_array(context, hero_refuse(UInt16(ENOSYS)), number, 0, nil))
    }
    let file = try MemoryFile([])
    defer { file.close() }
    try check(seccomp_export_bpf(context, file.descriptor))
    return file.read(at: 0, count: 1 << 16)
  }

  private struct Rule {
    let call: String
    let error: Int32
    /// All must hold for the call to be refused.
    var arguments: [scmp_arg_cmp] = []
  }

  private static func check(_ result: Int32) throws(UVError) {
    guard result == 0 else { throw UVError(errno: -result, operation: "make a filter of system calls") }
  }

  /// Matches if `argument & mask == value`. The kernel reads most arguments as 32 bits, so upper bits must be ignored.
  private static func argument(_ index: UInt32, _ mask: UInt64, is value: UInt64) -> scmp_arg_cmp {
    scmp_arg_cmp(arg: index, op: SCMP_CMP_MASKED_EQ, datum_a: mask, datum_b: value)
  }

  private static let low32: UInt64 = 0xFFFF_FFFF

  /// The call numbers that are denied as unknown: from the one after `futex_requeue` (456) to a generous bound.
  private static let firstUnknown: Int32 = 457
  private static let lastUnknown: Int32 = 1023

  private static var rules: [Rule] {
    let refused = [
      // Mounts and namespaces.
      "mount", "umount", "umount2", "pivot_root", "chroot", "fsopen", "fsconfig", "fsmount", "fspick", "open_tree",
      "move_mount", "mount_setattr", "unshare", "setns", "open_by_handle_at",
      // Other processes.
      "ptrace", "process_vm_readv", "process_vm_writev", "process_madvise", "pidfd_getfd", "kcmp",
      "migrate_pages", "move_pages",
      // Keyrings, which have no namespaces.
      "keyctl", "add_key", "request_key",
      // Large parts of the kernel that a job has no use for.
      "bpf", "userfaultfd", "perf_event_open", "io_uring_setup", "io_uring_enter", "io_uring_register", "fanotify_init",
      "lookup_dcookie", "modify_ldt", "vm86", "vm86old", "uselib", "ustat", "sysfs", "_sysctl", "nfsservctl",
      "remap_file_pages",
      // Host-wide settings.
      "kexec_load", "kexec_file_load", "init_module", "finit_module", "delete_module", "create_module", "query_module",
      "get_kernel_syms", "swapon", "swapoff", "reboot", "settimeofday", "clock_settime", "clock_settime64",
      "clock_adjtime",
      "clock_adjtime64", "adjtimex", "stime", "quotactl", "quotactl_fd", "acct", "syslog", "sethostname",
      "setdomainname",
      "ioperm", "iopl", "vhangup",
    ]
    // The clone(2) flags that create namespaces. CLONE_NEWTIME is omitted, because clone(2) reads that bit as part of
    // the exit signal.
    // In order: CLONE_NEWNS, NEWCGROUP, NEWUTS, NEWIPC, NEWUSER, NEWPID, NEWNET.
    let namespaces: [UInt64] = [
      0x0002_0000, 0x0200_0000, 0x0400_0000, 0x0800_0000, 0x1000_0000, 0x2000_0000, 0x4000_0000,
    ]
    // ioctl(2): TIOCSTI injects terminal input; TIOCLINUX selects and pastes on a console.
    let requests: [UInt64] = [0x5412, 0x541C]
    // The kernel has fewer than 64 address families.
    let families = (0..<64).filter { ![AF_UNIX, AF_INET, AF_INET6, AF_NETLINK].contains(Int32($0)) }.map(UInt64.init)
    let refusedFamily = ["socket", "socketpair"].flatMap { call in
      families.map { Rule(call: call, error: EAFNOSUPPORT, arguments: [argument(0, low32, is: $0)]) }
    }
    // Of the 32 netlink protocols, only 0 is allowed: NETLINK_ROUTE, which lists addresses.
    let netlink = (1..<32).map { protocolNumber in
      Rule(
        call: "socket", error: EPROTONOSUPPORT,
        arguments: [argument(0, low32, is: UInt64(AF_NETLINK)), argument(2, low32, is: protocolNumber)])
    }
    // mknod(2): device files; pipes and sockets may be made.
    let devices: [Rule] = [UInt64(S_IFCHR), UInt64(S_IFBLK)].flatMap { kind in
      [("mknod", 1), ("mknodat", 2)].map { call, index in
        Rule(call: call, error: EPERM, arguments: [argument(UInt32(index), UInt64(S_IFMT), is: kind)])
      }
    }
    // personality(2) changes nothing if its argument is 0xFFFFFFFF.
    let isNotQuery = scmp_arg_cmp(arg: 0, op: SCMP_CMP_NE, datum_a: low32, datum_b: 0)
    return refused.map { Rule(call: $0, error: EPERM) }
      + namespaces.map { Rule(call: "clone", error: EPERM, arguments: [argument(0, $0, is: $0)]) }
      // clone3 passes its flags in memory, which a filter cannot read. ENOSYS makes callers fall back to clone.
      + [Rule(call: "clone3", error: ENOSYS)]
      + requests.map { Rule(call: "ioctl", error: EPERM, arguments: [argument(1, low32, is: $0)]) }
      + refusedFamily + netlink + devices
      // Allow only querying the current personality.
      + [Rule(call: "personality", error: EPERM, arguments: [isNotQuery])]
  }
}
