// swift-tools-version: 6.2
import PackageDescription

let package = Package(
  name: "swift-server",
  dependencies: [
    .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.0.0"),
    // Outside this repository, give its git URL instead.
    .package(name: "hero-supervisor", path: "../.."),
  ],
  targets: [
    .executableTarget(
      name: "swift-server",
      dependencies: [
        .product(name: "Hummingbird", package: "hummingbird"),
        .product(name: "SupervisorClient", package: "hero-supervisor"),
      ])
  ])
