// The one-time token with which the first administrator is made. The operator names its file, or the node makes one in
// its data folder and removes it after the bootstrap. The token must never reach a log; memory holds only its digest.
import AccessControl
import Crypto
import Foundation
package import Logging
import NIOPosix
import ServerConfig
import ServiceLifecycle
import Synchronization
import SystemPackage
import UserInput

/// Checks the bootstrap token of this node. As a service it creates, reads and removes the token's file.
package final class BootstrapToken: Service {
    /// The length of a token that an operator chooses. With another length the node logs why, and answers 401.
    static let bytesAllowed = 16...1024

    private struct State {
        /// False until the node knows whether the cluster needs a token.
        var isDecided = false
        /// Empty if this node has no token.
        var digest: [UInt8] = []
        var hasWarned = false
        var failures = RateTable(perSecond: PasswordChecks.failuresPerSecond, burstSeconds: PasswordChecks.burstSeconds)
    }

    private let authenticator: Authenticator
    private let ownPath: String
    private let logger: Logger
    private let state = Mutex(State())

    /// - Parameter data: the node's data folder.
    package init(data: String, authenticator: Authenticator, logger: Logger) {
        ownPath = data + "/bootstrap-token"
        self.authenticator = authenticator
        self.logger = logger
    }

    /// Why a token is refused; nil if it is this node's. A client with a wrong token does not learn whether there are
    /// users.
    package func refusal(of token: [UInt8], from host: String) -> AccessRefusal? {
        let (digest, now) = (Array(SHA256.hash(data: token)), authenticator.clock.now())
        return state.withLock { state in
            guard state.isDecided else { return .usersUnknown }
            if state.failures.isFull(host, now: now) { return .tooManyAttempts }
            if Secret.areEqual(digest, state.digest) { return nil }
            state.failures.add(1, to: host, now: now)
            return AccessRefusal(
                .unauthenticated, "the bootstrap token is wrong or used up; use the one of the node that you ask")
        }
    }

    package func run() async {
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        try? await cancelWhenGracefulShutdown { [self] in
            while try await thread.runIfActive({ self.reconcile() }) { try await Task.sleep(for: .milliseconds(100)) }
        }
        try? await thread.shutdownGracefully()
        // A service that returns would stop the node.
        try? await gracefulShutdown()
    }

    /// Reads or makes the file until the bootstrap, and removes the node's own file afterwards. Blocks.
    /// - Returns: whether it has to be called again.
    func reconcile() -> Bool {
        guard let table = authenticator.table() else { return true }
        defer { state.withLock { $0.isDecided = true } }
        let given = authenticator.settings.bootstrapFile
        if table.wasBootstrapped {
            // A file that stays does no harm: the controller takes no second bootstrap.
            if given == nil { unlink(ownPath) }
            return false
        }
        guard state.withLock({ $0.digest.isEmpty }) else { return true }
        let file: Logger.MetadataValue = "\(given ?? ownPath)"
        do {
            let token = if let given { try Self.read(given) } else { try ownToken() }
            state.withLock { $0.digest = Array(SHA256.hash(data: token)) }
            logger.notice(
                """
                the cluster has no administrator yet; run `\(ProgramName.server) users bootstrap` with the token in \
                this file
                """,
                metadata: ["file": file])
        } catch {
            guard !state.withLock({ exchange(&$0.hasWarned, with: true) }) else { return true }
            logger.error(
                "the bootstrap token's file can't be used; fix it, and the node reads it again",
                metadata: ["file": file, "why": "\(error)"])
        }
        return true
    }

    /// The token of an earlier start, or a new one in a file that only the node's user can read.
    private func ownToken() throws -> [UInt8] {
        if let token = try? Self.read(ownPath) { return token }
        unlink(ownPath)
        let token = Secret.hexadecimal(randomBytes: 32)
        let file = try FileDescriptor.open(
            ownPath, .writeOnly, options: [.create, .exclusiveCreate, .closeOnExec], permissions: .ownerReadWrite)
        _ = try file.closeAfter { try file.writeAll((token + "\n").utf8) }
        return Array(token.utf8)
    }

    private static func read(_ path: String) throws -> [UInt8] {
        // A pipe without a writer must not keep the thread, and with it the node's shutdown.
        let file = try FileDescriptor.open(path, .readOnly, options: [.closeOnExec, .nonBlocking])
        defer { try? file.close() }
        // Space for a byte order mark and one character too many, in UTF-16.
        var bytes = [UInt8](repeating: 0, count: 2 * (bytesAllowed.upperBound + 2))
        // Unsafe: read(2) takes a pointer, which does not outlive the call.
        let count = try bytes.withUnsafeMutableBytes { try file.read(into: $0) }
        let line = try TextFile.decode(Array(bytes[..<count])).prefix { !"\r\n".utf8.contains($0) }
        guard bytesAllowed.contains(line.count) else {
            throw ServerError.configuration(
                "its first line must have \(bytesAllowed.lowerBound) to \(bytesAllowed.upperBound) bytes")
        }
        return Array(line)
    }
}
