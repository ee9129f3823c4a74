// Computes scrypt (RFC 7914) and the keys of SCRAM on one thread of its own, so that sign-ins take at most one core and
// the memory of one hash, however many arrive. A hash must never run on an event loop or on the cooperative pool.
package import AccessControl
import Base
import Crypto
import CryptoExtras
import Foundation
import Synchronization

/// Hashes and verifies passwords.
package final class PasswordHasher: Sendable {
    /// The most checks that may wait for the thread. One more is throttled. New passwords may fill a queue twice as
    /// long, so unauthenticated callers can't crowd them out.
    static let waitingMax = 32
    /// The longest password. A longer one counts as wrong, and is not hashed.
    package static let passwordBytesMax = 1024
    /// The iterations of SCRAM for a new password: Kafka's default. A client computes them for each connection.
    static let scramIterationsMax: Int = 4096
    static let saltBytes: Int = 16

    /// Started with the first hash of the process.
    private static let thread = BlockingPool(name: "strata-scrypt", threads: 1)

    /// Costs as much to check as a user's hash, and matches no password.
    let decoy: PasswordHash
    /// The iterations of new credentials for SCRAM.
    let scramIterations: Int
    private let waiting = Atomic<Int>(0)
    private let computed = Atomic<UInt64>(0)

    /// - Parameter rounds: scrypt's N, a power of two. A hash takes N KiB of memory. SCRAM gets as many iterations, up
    ///   to ``scramIterationsMax``.
    init(rounds: Int = 1 << 14) {
        scramIterations = min(rounds, Self.scramIterationsMax)
        decoy = PasswordHash(
            rounds: rounds, blockSize: 8, parallelism: 2, salt: Secret.random(bytes: Self.saltBytes),
            digest: Secret.random(bytes: 32))
    }

    /// Hashes that were computed.
    package var count: UInt64 { computed.load(ordering: .relaxed) }

    /// Hashes a new password with new salts, for scrypt and for SCRAM.
    package func hash(_ password: [UInt8]) async throws(AccessRefusal) -> PasswordHash {
        guard (1...Self.passwordBytesMax).contains(password.count) else {
            throw AccessRefusal(.denied, "a password has 1 to \(Self.passwordBytesMax) bytes; choose another")
        }
        let hash = await compute(waitingMax: 2 * Self.waitingMax) { [decoy, scramIterations] () -> PasswordHash? in
            let salt = Secret.random(bytes: Self.saltBytes)
            guard let digest = Self.scrypt(password, salt: salt, like: decoy),
                let scram = ScramCredentials(
                    password: password, salt: Secret.random(bytes: Self.saltBytes), iterations: scramIterations)
            else { return nil }
            var hash = PasswordHash(
                rounds: decoy.rounds, blockSize: decoy.blockSize, parallelism: decoy.parallelism, salt: salt,
                digest: digest)
            hash.scram = scram
            return hash
        }
        guard let hash else { throw .tooManyAttempts }
        return hash
    }

    /// Whether the password has this hash; nil when it can't be checked now.
    package func verify(_ password: [UInt8], against hash: PasswordHash) async -> Bool? {
        guard (1...Self.passwordBytesMax).contains(password.count) else { return false }
        let digest = await compute(waitingMax: Self.waitingMax) { Self.scrypt(password, salt: hash.salt, like: hash) }
        return digest.map { Secret.areEqual($0, hash.digest) }
    }

    /// Runs a hash on the thread. Nil when the queue is full, or when the hash fails.
    private func compute<Value: Sendable>(waitingMax: Int, _ hash: @escaping @Sendable () -> Value?) async -> Value? {
        defer { waiting.subtract(1, ordering: .relaxed) }
        guard waiting.add(1, ordering: .relaxed).newValue <= waitingMax else { return nil }
        computed.add(1, ordering: .relaxed)
        return await withCheckedContinuation { continuation in
            Self.thread.run { continuation.resume(returning: hash()) }
        }
    }

    /// Nil when there is no memory for the hash.
    private static func scrypt(_ password: [UInt8], salt: [UInt8], like cost: PasswordHash) -> [UInt8]? {
        let key = try? KDF.Scrypt.deriveKey(
            from: password, salt: salt, outputByteCount: cost.digest.count, rounds: cost.rounds,
            blockSize: cost.blockSize, parallelism: cost.parallelism)
        // Unsafe: a key shows its bytes in no other way, and they are copied at once.
        return key?.withUnsafeBytes { Array($0) }
    }
}
