// swift-tools-version: 6.2
import PackageDescription

// Swift 6.3.1's optimiser lets a function that throws after an `await` return off its caller's actor, unless the task
// prefers that executor (https://github.com/swiftlang/swift/issues/88259). Every optimised target needs these flags.
let keepsHops = ["-Xllvm", "-sil-disable-pass=optimize-hop-to-executor"]

// Every target is Swift 6 with asynchronous functions staying on their caller's executor,
// so that nothing leaves the event loop by accident (docs/internals/architecture.md).
let swift: [SwiftSetting] = [
  .enableUpcomingFeature("NonisolatedNonsendingByDefault"), .unsafeFlags(keepsHops, .when(configuration: .release)),
]

// Lets client modules specialize the generic code on the request path.
let generic = swift + [.unsafeFlags(["-cross-module-optimization"], .when(configuration: .release))]

// The upper layers form a chain. Without cross-module optimization, each can start as soon as the interface of the one
// below exists (see RELEASE in the Makefile).
let chained = swift + [.unsafeFlags(["-disable-cmo"], .when(configuration: .release))]

// Code off the hot paths compiles faster when it is optimised for size.
let compact = chained + [.unsafeFlags(["-Osize"], .when(configuration: .release))]

// Code off the request path also gets no specialised copies of generic functions, which halves the time to compile it.
// That is not for targets that handle each job or line: Hosting would add a tenth to the CPU time of a job in a cluster,
// and Commands would double that of reading a large file.
let cold =
  compact + [.unsafeFlags(["-Xllvm", "-sil-disable-pass=generic-specializer"], .when(configuration: .release))]

// For the small, stable targets in which the tests would otherwise spend most of their CPU time. Assertions stay on.
let hot: [SwiftSetting] = [.unsafeFlags(["-O", "-assert-config", "Debug"] + keepsHops, .when(configuration: .debug))]

// The compiler's checks of its own output take a seventh of the time for the code that test macros expand to.
let unverified = ["-sil-verify-none", "-disable-llvm-verify", "-disable-round-trip-debug-types"]
let tests = swift + [.unsafeFlags(unverified.flatMap { ["-Xfrontend", $0] })]

// No exported symbols, so that the dynamic linker reads less at each start, and nothing that glibc 2.34 lacks: no packed
// relocations, and our own hypotf (Sources/C/CSpawn/old_glibc.c).
let compactLinking: [LinkerSetting] = [
  .unsafeFlags(
    ["-use-ld=lld", "-Xlinker", "--no-export-dynamic", "-Xlinker", "--wrap=hypotf"],
    .when(configuration: .release))
]

// See Sources/C/CSpawn/validate_once.c.
let validateOnce = LinkerSetting.unsafeFlags(
  ["-Xlinker", "--wrap=$s14ArgumentParser17ParsableArgumentsPAAE9_validate6parentyAA8InputKeyVSg_tKFZ"],
  .when(configuration: .debug))

// The launcher's C library (docs/internals/dependencies.md): its files, headers and the kernel's headers.
#if arch(arm64)
  let architecture = "aarch64"
#else
  let architecture = "x86_64"
#endif
let musl = "/usr/lib/\(architecture)-linux-musl"
let muslHeaders = [
  "-nostdinc", "-isystem/usr/include/\(architecture)-linux-musl", "-idirafter/usr/include",
  "-idirafter/usr/include/\(architecture)-linux-gnu",
]

let package = Package(
  name: "hero-supervisor",
  products: [
    .executable(name: "hero-supervisor", targets: ["hero-supervisor"]),
    .executable(name: "hero-launcher", targets: ["CLauncher"]),
    .library(name: "SupervisorClient", targets: ["SupervisorClient"]),
    // For the fuzzer, a package of its own (scripts/fuzz).
    .library(name: "Gossip", targets: ["Gossip"]),
    .library(name: "Cluster", targets: ["Cluster"]),
    .library(name: "Supervisor", targets: ["Supervisor"]),
    .library(name: "SupervisorAPI", targets: ["SupervisorAPI"]),
    .library(name: "Commands", targets: ["Commands"]),
    .library(name: "Configuration", targets: ["NodeSettings", "CConfiguration"]),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
    .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
    .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
  ],
  targets: [
    .systemLibrary(name: "CLibUV", path: "Sources/C/CLibUV", pkgConfig: "libuv", providers: [.apt(["libuv1-dev"])]),
    .systemLibrary(
      name: "CJansson", path: "Sources/C/CJansson", pkgConfig: "jansson", providers: [.apt(["libjansson-dev"])]),
    .systemLibrary(
      name: "CSQLite", path: "Sources/C/CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
    .systemLibrary(
      name: "CSeccomp", path: "Sources/C/CSeccomp", pkgConfig: "libseccomp", providers: [.apt(["libseccomp-dev"])]),
    // Debian's package has no file for pkg-config.
    .systemLibrary(name: "CWslay", path: "Sources/C/CWslay", providers: [.apt(["libwslay-dev"])]),
    // Loaded at run time, so without pkg-config, which would link it.
    .systemLibrary(name: "CLibPQ", path: "Sources/C/CLibPQ", providers: [.apt(["libpq-dev"])]),
    .systemLibrary(
      name: "COpenSSL", path: "Sources/C/COpenSSL", pkgConfig: "openssl", providers: [.apt(["libssl-dev"])]),
    .systemLibrary(name: "CYAML", path: "Sources/C/CYAML", pkgConfig: "yaml-0.1", providers: [.apt(["libyaml-dev"])]),
    // Its file for pkg-config has a flag that SwiftPM does not take.
    .systemLibrary(name: "CUTF8Proc", path: "Sources/C/CUTF8Proc", providers: [.apt(["libutf8proc-dev"])]),
    .target(name: "CLLHTTP", path: "Sources/C/CLLHTTP"),
    // Debian's libsimdjson-dev. Its file for pkg-config has flags that SwiftPM does not take.
    .target(
      name: "CSimdJSON", path: "Sources/C/CSimdJSON", cxxSettings: [.define("SIMDJSON_THREADS_ENABLED", to: "1")],
      linkerSettings: [.linkedLibrary("simdjson")]),
    // Debian's libcctz-dev, which has no file for pkg-config.
    .target(name: "CTimeZone", path: "Sources/C/CTimeZone", linkerSettings: [.linkedLibrary("cctz")]),
    .target(name: "CPattern", path: "Sources/C/CPattern", linkerSettings: [.linkedLibrary("pcre2-8")]),
    .target(name: "CConfiguration", path: "Sources/C/CConfiguration"),
    .target(name: "CDirectories", path: "Sources/C/CDirectories"),
    .target(name: "CSpawn", path: "Sources/C/CSpawn"),
    .target(name: "CCurl", path: "Sources/C/CCurl", cSettings: [.unsafeFlags(["-std=c23"])]),
    // openrpc.json and the dashboard's page.
    .target(name: "CEmbeddedFiles", path: "Sources/C/CEmbeddedFiles", cSettings: [.unsafeFlags(["-std=c23"])]),
    // The parent process of each job. It is static and has no Swift runtime, so that it starts quickly and loads no
    // library while it has the node's privileges.
    .executableTarget(
      name: "CLauncher", path: "Sources/C/CLauncher",
      cSettings: [.unsafeFlags(["-O2", "-Wall", "-Wextra"] + muslHeaders)],
      linkerSettings: [
        .unsafeFlags([
          "-static-stdlib", "-nostartfiles", "-Xclang-linker", "-static", "-Xclang-linker", "-nostdlib",
          "-Xclang-linker", "-Wno-unused-command-line-argument", "\(musl)/crt1.o", "\(musl)/crti.o",
          "\(musl)/libc.a", "\(musl)/crtn.o", "-Xlinker", "-lgcc",
        ])
      ]),
    // Bytewise string comparison, used for all untrusted text.
    .target(name: "ExactText", swiftSettings: swift + hot),
    // Parses shell scripts, and prepares them for strict bash.
    .target(name: "Shell", swiftSettings: swift + hot),

    .target(
      name: "EventLoop",
      dependencies: [
        "CLibUV", "CSpawn", .product(name: "DequeModule", package: "swift-collections"),
        .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: generic + hot),
    .target(name: "JSON", dependencies: ["CJansson", "CSimdJSON", "ExactText"], swiftSettings: generic + hot),
    .target(name: "JSONRPC", dependencies: ["ExactText", "JSON"], swiftSettings: generic + hot),
    .target(name: "TLS", dependencies: ["COpenSSL", "EventLoop"], swiftSettings: swift),
    // The gossip protocol as pure state machines, and a thin shell that does the I/O.
    .target(
      name: "Gossip",
      dependencies: [
        "COpenSSL", "EventLoop", "ExactText", .product(name: "HeapModule", package: "swift-collections"),
        .product(name: "HashTreeCollections", package: "swift-collections"),
      ], swiftSettings: swift + hot),
    // The encodings of values, and the calls that carry them between nodes. It knows no socket.
    .target(name: "Wire", dependencies: ["EventLoop", "ExactText", "Gossip"], swiftSettings: swift + hot),
    .target(
      name: "Cluster",
      dependencies: [
        "CDirectories", "COpenSSL", "EventLoop", "ExactText", "Gossip", "TLS", "Wire",
        .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: swift + hot),
    .target(
      name: "HTTPServer",
      dependencies: [
        "EventLoop", "ExactText", "CLLHTTP", "COpenSSL", "CWslay", "TLS",
        .product(name: "Logging", package: "swift-log"), .product(name: "DequeModule", package: "swift-collections"),
      ],
      swiftSettings: swift + hot),
    .target(name: "JobFiles", dependencies: ["EventLoop", "ExactText", "JSON", "TLS"], swiftSettings: swift),
    // Jobs, runner settings, events, their wire encodings, and the store protocols.
    .target(
      name: "JobModel", dependencies: ["EventLoop", "ExactText", "JobFiles", "JSON", "Wire"], swiftSettings: generic),
    // Runs an attempt. It knows no queue, store or peer.
    .target(
      name: "Execution",
      dependencies: [
        "CDirectories", "CSeccomp", "EventLoop", "ExactText", "JobFiles", "JobModel", "Shell", "Wire",
        .product(name: "DequeModule", package: "swift-collections"),
        .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: swift),
    // Decides which job starts next. It knows no process or peer.
    .target(
      name: "Queueing",
      dependencies: [
        "EventLoop", "ExactText", "JobModel", "JSON", .product(name: "Logging", package: "swift-log"),
        .product(name: "HeapModule", package: "swift-collections"),
        .product(name: "DequeModule", package: "swift-collections"),
      ], swiftSettings: swift + hot),
    // What users define. It knows no API method, registry, queue or process.
    .target(
      name: "Catalog",
      dependencies: [
        "CPattern", "CTimeZone", "Cluster", "EventLoop", "ExactText", "Gossip", "JobFiles", "JobModel", "JSONRPC",
        "Shell", "TLS", "Terminal",
        .product(name: "HeapModule", package: "swift-collections"),
      ], swiftSettings: compact),
    // The layers of a node, lowest first. This one holds a node's runners and knows no peers.
    .target(
      name: "Runners",
      dependencies: [
        "Catalog", "Cluster", "EventLoop", "ExactText", "Execution", "Gossip", "JobModel", "Queueing", "Shell",
        .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: chained),
    // Who owns what, and how to call a peer.
    .target(
      name: "Placement", dependencies: ["Cluster", "EventLoop", "Gossip", "Runners"], swiftSettings: chained + hot),
    // Keeps a node's copies of services.
    .target(
      name: "Services",
      dependencies: [
        "Cluster", "EventLoop", "ExactText", "Gossip", "Placement", .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: cold),
    // Acquires and releases runners, and moves their jobs.
    .target(
      name: "Hosting",
      dependencies: [
        "Cluster", "EventLoop", "ExactText", "Gossip", "JobFiles", "JobModel", "Queueing", "Services",
        .product(name: "Logging", package: "swift-log"), .product(name: "DequeModule", package: "swift-collections"),
      ], swiftSettings: compact),
    // Routes calls about jobs, runs, files and events, and carries them out on the responsible node.
    .target(name: "Jobs", dependencies: ["Hosting"], swiftSettings: compact),
    // Attempts that run away from their owner, on peers and workers, and those that outlast a restart.
    .target(name: "Work", dependencies: ["Jobs"], swiftSettings: compact),
    // Prepares runners' code, and carries out the plans of deployments.
    .target(name: "Deployments", dependencies: ["Work"], swiftSettings: cold),
    // Members, drains, decommissioning, exports, moves of the store, and disk space.
    .target(name: "Maintenance", dependencies: ["Work"], swiftSettings: cold),
    // Finds problems, collects the cluster's figures, and moves queues away from nodes that cannot run them.
    .target(name: "Health", dependencies: ["Deployments", "Maintenance"], swiftSettings: cold),
    // Wires the layers below, and takes the calls about runners and services.
    .target(name: "Registry", dependencies: ["Health"], swiftSettings: cold),
    // Fires schedules and starts pending runs.
    .target(
      name: "Scheduling",
      dependencies: [
        "Cluster", "EventLoop", "ExactText", "Gossip", "JSONRPC", "Registry",
        .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: compact),
    // Re-exports the layers.
    .target(name: "Supervisor", dependencies: ["Scheduling"], swiftSettings: chained),
    // What both stores share.
    .target(
      name: "JobStoreSupport", dependencies: ["EventLoop", "JobFiles", "JobModel", "JSON"], swiftSettings: generic),
    .target(
      name: "SQLiteJobStore",
      dependencies: [
        "CDirectories", "CSQLite", "EventLoop", "ExactText", "JobModel", "JobStoreSupport",
        .product(name: "Logging", package: "swift-log"), .product(name: "DequeModule", package: "swift-collections"),
      ], swiftSettings: swift),
    .target(
      name: "PostgresJobStore",
      dependencies: [
        "CLibPQ", "EventLoop", "ExactText", "Gossip", "JobModel", "JobStoreSupport",
        .product(name: "Logging", package: "swift-log"),
        .product(name: "DequeModule", package: "swift-collections"),
      ], swiftSettings: swift),
    // The web dashboard, whose files are embedded in the binary.
    .target(name: "Dashboard", dependencies: ["CEmbeddedFiles"], exclude: ["Page"], swiftSettings: swift),
    .target(
      name: "SupervisorAPI",
      dependencies: [
        "CEmbeddedFiles", "Catalog", "Cluster", "Dashboard", "Supervisor", "Gossip", "JobFiles", "JSONRPC",
        "HTTPServer", "TLS",
        "COpenSSL",
        "EventLoop", "ExactText",
        .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: chained),
    .target(
      name: "SupervisorClient", dependencies: ["EventLoop", "CLLHTTP", "ExactText", "JobFiles", "JSONRPC", "TLS"],
      swiftSettings: swift),
    // Terminal output and command failures.
    .target(name: "Terminal", dependencies: ["CUTF8Proc"], swiftSettings: swift),
    .target(
      name: "NodeSettings",
      dependencies: [
        "Catalog", "Cluster", "EventLoop", "ExactText", "Execution", "Gossip", "HTTPServer", "JSONRPC", "JobModel",
        "JobStoreSupport", "PostgresJobStore", "Supervisor", "SupervisorAPI", "TLS", "Terminal", "Webhooks",
        .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: cold),
    // Exports a store's jobs to a file, and imports them.
    .target(
      name: "StoreTransfer",
      dependencies: [
        "COpenSSL", "Cluster", "NodeSettings", "EventLoop", "ExactText", "Gossip", "JobStoreSupport", "JobFiles",
        "JSONRPC",
        "PostgresJobStore", "SQLiteJobStore", "Supervisor", "SupervisorAPI", "TLS", "Terminal",
        .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: compact),
    // Notifies HTTP endpoints when jobs end.
    .target(
      name: "Webhooks",
      dependencies: [
        "CCurl", "COpenSSL", "EventLoop", "ExactText", "JSONRPC", "Supervisor", "SupervisorAPI", "TLS",
        .product(name: "Logging", package: "swift-log"), .product(name: "DequeModule", package: "swift-collections"),
      ], swiftSettings: compact),
    // Decides which node tells the webhooks about a problem, and when.
    .target(
      name: "Alerts",
      dependencies: [
        "Cluster", "EventLoop", "ExactText", "Gossip", "JSONRPC", "Registry", "Webhooks",
        .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: cold),
    // One node, wired from the parts above.
    .target(
      name: "Node",
      dependencies: [
        "Alerts", "Cluster", "NodeSettings", "EventLoop", "ExactText", "Gossip", "HTTPServer", "JobStoreSupport",
        "JSONRPC",
        "PostgresJobStore", "StoreTransfer",
        "Supervisor", "SQLiteJobStore", "SupervisorAPI", "SupervisorClient", "TLS", "Terminal", "Webhooks",
        .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: compact),
    .target(
      name: "Commands",
      dependencies: [
        "COpenSSL", "CYAML", "Cluster", "NodeSettings", "EventLoop", "ExactText", "JobFiles", "JSONRPC", "Node",
        "PostgresJobStore", "StoreTransfer",
        "Supervisor", "SupervisorAPI",
        "SupervisorClient", "TLS", "Terminal", .product(name: "ArgumentParser", package: "swift-argument-parser"),
        .product(name: "Logging", package: "swift-log"),
      ], swiftSettings: compact),
    .executableTarget(
      name: "hero-supervisor",
      dependencies: [
        "Commands", "Supervisor", "Terminal", .product(name: "ArgumentParser", package: "swift-argument-parser"),
      ], swiftSettings: swift, linkerSettings: compactLinking + [validateOnce]),

    // What the tests of several targets share.
    .target(
      name: "TestKit", dependencies: ["EventLoop", .product(name: "Logging", package: "swift-log")],
      path: "Tests/TestKit", swiftSettings: swift),
    .testTarget(name: "ExactTextTests", dependencies: ["ExactText"], swiftSettings: tests),
    .testTarget(name: "EventLoopTests", dependencies: ["EventLoop", "TestKit"], swiftSettings: tests),
    // Clusters in virtual time, for the tests and the simulator.
    .target(
      name: "GossipSimulator", dependencies: ["Gossip", .product(name: "HeapModule", package: "swift-collections")],
      path: "Tests/GossipSimulator", swiftSettings: swift + hot),
    .executableTarget(
      name: "gossip-simulator", dependencies: ["Gossip", "GossipSimulator"], path: "Benchmarks/gossip-simulator",
      swiftSettings: swift),
    .testTarget(
      name: "ClusterTests",
      dependencies: ["Cluster", "EventLoop", "ExactText", "Gossip", "TLS", "TLSFixtures", "TestKit", "Wire"],
      swiftSettings: tests),
    .testTarget(name: "GossipTests", dependencies: ["Gossip", "GossipSimulator", "TestKit"], swiftSettings: tests),
    .testTarget(name: "JSONTests", dependencies: ["CJansson", "JSON", "TestKit"], swiftSettings: tests),
    .testTarget(name: "JSONRPCTests", dependencies: ["JSONRPC", "TestKit"], swiftSettings: tests),
    .testTarget(name: "TLSTests", dependencies: ["TLS", "EventLoop", "TestKit", "TLSFixtures"], swiftSettings: tests),
    // Certificates for tests, and openssl(1) to look at connections from outside.
    .target(name: "TLSFixtures", dependencies: ["CLibUV", "TLS"], path: "Tests/TLSFixtures", swiftSettings: swift),
    .testTarget(
      name: "HTTPServerTests", dependencies: ["HTTPServer", "EventLoop", "TestKit", "TLS", "TLSFixtures"],
      swiftSettings: tests),
    .target(
      name: "JobFixtures", dependencies: ["JobModel", "Queueing"], path: "Tests/JobFixtures", swiftSettings: swift),
    .testTarget(
      name: "JobModelTests", dependencies: ["Cluster", "EventLoop", "Gossip", "JobFixtures", "JobModel", "TestKit"],
      swiftSettings: tests),
    .testTarget(
      name: "QueueingTests",
      dependencies: [
        "EventLoop", "ExactText", "Execution", "Gossip", "JSON", "JobFixtures", "JobModel", "Queueing", "Runners",
        "Supervisor", "TestKit",
      ],
      swiftSettings: tests),
    .testTarget(
      name: "ExecutionTests", dependencies: ["EventLoop", "Execution", "Gossip", "JobFixtures", "JobModel", "TestKit"],
      swiftSettings: tests),
    .testTarget(
      name: "CatalogTests",
      dependencies: ["Catalog", "Cluster", "EventLoop", "Gossip", "JobFixtures", "JobModel", "Shell", "TestKit"],
      exclude: ["Fixtures"], swiftSettings: tests),
    .testTarget(
      name: "SupervisorTests",
      dependencies: [
        "Catalog", "Cluster", "Deployments", "EventLoop", "ExactText", "Execution", "Gossip", "Hosting", "JobFiles",
        "JobFixtures", "JobModel", "Placement", "Queueing", "Registry", "Runners", "Scheduling", "Services",
        "Supervisor", "TestKit",
        "Wire", .product(name: "Logging", package: "swift-log"),
      ],
      exclude: ["Fixtures"], swiftSettings: tests),
    .testTarget(
      name: "JobStoreSupportTests",
      dependencies: ["EventLoop", "JobModel", "JobStoreSupport", "TestKit"], swiftSettings: tests),
    // What every store must do, for the tests of each.
    .target(
      name: "JobStoreConformance", dependencies: ["EventLoop", "ExactText", "JobModel", "JobStoreSupport", "TestKit"],
      path: "Tests/JobStoreConformance",
      swiftSettings: tests),
    // Starts a private PostgreSQL server for tests.
    .target(name: "PostgresServer", path: "Tests/PostgresServer", swiftSettings: swift),
    .testTarget(
      name: "PostgresJobStoreTests",
      dependencies: [
        "Cluster", "EventLoop", "ExactText", "Gossip", "JobModel", "JobStoreConformance", "JobStoreSupport",
        "PostgresJobStore", "PostgresServer", "Supervisor", "TestKit",
      ],
      swiftSettings: tests),
    .testTarget(
      name: "SQLiteJobStoreTests",
      dependencies: [
        "EventLoop", "Gossip", "JobModel", "JobStoreConformance", "JobStoreSupport", "SQLiteJobStore", "TestKit",
      ],
      swiftSettings: tests),
    .testTarget(
      name: "SupervisorAPITests",
      dependencies: [
        "COpenSSL", "Dashboard", "SupervisorAPI", "SupervisorClient", "SQLiteJobStore", "TestKit", "TLSFixtures",
      ],
      resources: [.copy("Fixtures")], swiftSettings: tests),
    .testTarget(
      name: "SupervisorClientTests", dependencies: ["SupervisorClient", "HTTPServer", "TestKit", "TLS", "TLSFixtures"],
      swiftSettings: tests),
    .testTarget(name: "TerminalTests", dependencies: ["JSONRPC", "Terminal"], swiftSettings: tests),
    .testTarget(
      name: "ConfigurationTests", dependencies: ["NodeSettings", "EventLoop", "TLSFixtures", "TestKit"],
      swiftSettings: tests),
    .testTarget(
      name: "HeroSupervisorTests",
      dependencies: [
        "Alerts", "Commands", "NodeSettings", "EventLoop", "ExactText", "Execution", "Gossip", "HTTPServer", "JSONRPC",
        "JobModel", "JobStoreConformance", "Node", "PostgresJobStore", "PostgresServer", "SQLiteJobStore",
        "StoreTransfer", "Supervisor", "SupervisorAPI", "SupervisorClient", "TLS", "TLSFixtures", "Terminal", "TestKit",
        "hero-supervisor",
      ],
      swiftSettings: tests),
    // The fuzzer's targets, which Fuzz/ builds again with instrumentation.
    .testTarget(
      name: "FuzzTests",
      dependencies: [
        "Catalog", "Cluster", "Commands", "NodeSettings", "Gossip", "Hosting", "JSONRPC", "JobModel", "Registry",
        "Runners", "Supervisor", "SupervisorAPI", "TLS", "TestKit", "Webhooks",
      ], exclude: ["Corpus"],
      swiftSettings: tests),
  ],
  swiftLanguageModes: [.v6]
)

// SwiftPM recompiles a target only when a direct dependency changes. Its code also depends on the layout of types from
// indirect ones, so an incremental build could crash unless those count as direct too.
let declared = Dictionary(uniqueKeysWithValues: package.targets.map { ($0.name, $0.dependencies) })
for target in package.targets {
  var seen: Set<String> = []
  var pending = target.dependencies[...]
  target.dependencies = []
  while let dependency = pending.popFirst() {
    guard seen.insert("\(dependency)").inserted else { continue }
    target.dependencies.append(dependency)
    if case .byNameItem(let name, _) = dependency { pending += declared[name] ?? [] }
  }
}

// SwiftPM compiles all test targets or none, so `make test` names those that it does not run.
let omittedTargets = Context.environment["HERO_OMITTED_TEST_TARGETS"]?.split(separator: " ") ?? []
package.targets.removeAll { omittedTargets.contains($0.name[...]) }
