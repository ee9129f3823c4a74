// swift-tools-version: 6.2
// A package that depends on Strata by URL and version, as a user's would. Tests/Scripts/check-dependent builds it.
import PackageDescription

guard let url = Context.environment["STRATA_URL"] else {
    fatalError("set STRATA_URL to a git repository of Strata with the tag 1.0.0, or run Tests/Scripts/check-dependent")
}

let package = Package(
    name: "dependent",
    dependencies: [.package(url: url, from: "1.0.0")],
    targets: [
        .executableTarget(
            name: "Dependent",
            dependencies: [
                .product(name: "StrataClient", package: "strata"),
                .product(name: "StrataEngine", package: "strata"),
            ])
    ]
)
