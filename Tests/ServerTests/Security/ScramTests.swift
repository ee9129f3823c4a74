// Sign-in by SCRAM: the RFC's example, malformed messages, what a stranger learns, the throttle and revocation.
import AccessControl
import Foundation
import ServerConfig
import SuiteTraits
import Testing

@testable import FrontEndKit

extension Authenticator {
    fileprivate func challenge(_ user: String, _ hash: ScramHash = .sha256) async throws -> ScramExchange {
        try await beginScram(hash, Array("n,,n=\(user),r=abc".utf8), from: RequestOrigin(listener: .grpc, host: "a"))
    }

    /// Signs in as a client does.
    /// - Parameter head: makes the final message, without its proof, from the server's nonce.
    fileprivate func prove(
        _ password: String, in exchange: ScramExchange, from host: String = "a",
        head: (String) -> String = { "c=biws,r=\($0)" }
    ) async throws -> Result<Caller, AccessRefusal> {
        let (hash, challenge) = (exchange.hash, String(decoding: exchange.challenge, as: UTF8.self))
        let fields = challenge.split(separator: ",").map { String($0.dropFirst(2)) }
        let salt = try #require(Base64.decoded(Array(fields[1].utf8)))
        let iterations = try #require(Int(fields[2]))
        let salted = try #require(hash.salted(Array(password.utf8), salt: salt, iterations: iterations))
        let key = hash.sign(Array("Client Key".utf8), with: salted)
        let transcript = "n=\(exchange.greeting.user),r=abc,\(challenge),\(head(fields[0]))"
        let proof = zip(key, hash.sign(Array(transcript.utf8), with: hash.digest(key))).map { $0 ^ $1 }
        let message = Array("\(head(fields[0])),p=\(Data(proof).base64EncodedString())".utf8)
        do throws(AccessRefusal) {
            let origin = RequestOrigin(listener: .grpc, host: host)
            return .success(try await finishScram(exchange, message, from: origin).caller)
        } catch {
            return .failure(error)
        }
    }

    fileprivate func scramRefusal(
        _ user: String, _ password: String, from host: String = "a", head: (String) -> String = { "c=biws,r=\($0)" }
    ) async throws -> AccessRefusal? {
        let result = try await prove(password, in: challenge(user), from: host, head: head)
        guard case .failure(let refusal) = result else { return nil }
        return refusal
    }

    /// The salt and the iterations that a name is told.
    fileprivate func parameters(of user: String) async throws -> [UInt8] {
        Array(try await challenge(user).challenge.drop { $0 != UInt8(ascii: ",") })
    }
}

@Suite(.shared) struct ScramTests {
    @Test func theExampleOfRFC7677() throws {
        let salt = try #require(Base64.decoded(Array("W22ZaJ0SNY7soEsUEjb6gQ==".utf8)))
        let stored = try #require(ScramCredentials(password: Array("pencil".utf8), salt: salt, iterations: 4096))
        let greeting = try #require(ScramExchange.Greeting(Array("n,,n=user,r=rOprNGfwEbeRWgbNEkqO".utf8)))
        let exchange = ScramExchange(
            .sha256, greeting, serverNonce: "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0", salt: salt, iterations: 4096)
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
        #expect(exchange.challenge == Array("r=\(nonce),s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096".utf8))
        let message = Array("c=biws,r=\(nonce),p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=".utf8)
        let keys = stored[.sha256]
        #expect(
            exchange.answer(to: message, keys: keys) == Array("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=".utf8))
        // The last byte is padding, which may be left out.
        #expect(message.indices.dropLast().allSatisfy { exchange.answer(to: Array(message[..<$0]), keys: keys) == nil })
    }

    @Test func aFirstMessageIsReadByTheGrammar() {
        let names = [
            "n,,n=ada,r=x": "ada", "y,,n=ada,r=x": "ada", "n,a=ada,n=ada,r=x": "ada", "n,,n=a=2Cb=3D,r=x": "a,b=",
            "n,,n=ada,r=x,tokenauth=false,other=1": "ada",
        ]
        for (message, name) in names { #expect(ScramExchange.Greeting(Array(message.utf8))?.user == name) }
        let refused = [
            "", ",,,", "n,,n=ada", "n,,n=,r=x", "n,,n=ada,r=", "n,,n=ada,r=a b", "n,,r=x,n=ada", "n,,n=a=2,r=x",
            "p=tls-unique,,n=ada,r=x", "n,a=root,n=ada,r=x", "n,,m=x,n=ada,r=x", "n,,n=ada,r=x,",
            "n,,n=ada,r=x,tokenauth=true", "n,,n=ada,r=" + String(repeating: "x", count: Credentials.fieldBytesMax),
        ]
        for message in refused { #expect(ScramExchange.Greeting(Array(message.utf8)) == nil, "\(message)") }
    }

    @Test(arguments: ScramHash.allCases) func rightsEndWithThePassword(hash: ScramHash) async throws {
        let users = try await FakeUsers()
        let node = users.authenticator()
        let caller = try await node.prove("secret", in: node.challenge("ada", hash)).get()
        #expect(caller.user == "ada" && caller.allows(.write, .topic("orders")))
        let begun = try await node.challenge("ada", hash)
        let password = try await users.hasher.hash(Array("another".utf8))
        try users.apply(.changeUser(name: "ada", password: password, roles: nil))
        #expect(!caller.allows(.write, .topic("orders")))
        let late = try await node.prove("secret", in: begun)
        #expect(throws: AccessRefusal.wrongProof) { try late.get() }
        #expect(try await node.scramRefusal("ada", "another") == nil)
    }

    @Test func aFinalMessageMustRepeatTheHeaderAndTheNonce() async throws {
        let node = try await FakeUsers().authenticator()
        let heads: [(head: (String) -> String, refusal: AccessRefusal?)] = [
            ({ "c=biws,r=abc\($0)" }, nil), ({ "c=biws,r=\($0),other=1" }, nil), ({ _ in "c=biws,r=abc" }, .wrongProof),
            ({ "c=biws,r=x\($0)" }, .wrongProof), ({ "c=eSws,r=\($0)" }, .wrongProof),
        ]
        for (head, refusal) in heads {
            let found = try await node.scramRefusal("ada", "secret", head: head)
            #expect(found == refusal, "\(head("NONCE"))")
        }
        let (first, second) = (try await node.challenge("ada"), try await node.challenge("ada"))
        #expect(first.challenge != second.challenge)
    }

    @Test func noAnswerTellsWhichUsersExist() async throws {
        let users = try await FakeUsers()
        var password = try await users.hasher.hash(Array("secret".utf8))
        password.scram = nil
        try users.apply(.addUser(name: "old", password: password, roles: []))
        let node = users.authenticator()
        let other = Authenticator(node.settings, hasher: PasswordHasher(rounds: 2), table: node.table)
        var told: [[UInt8]] = []
        for name in ["ada", "old", "nobody"] {
            let here = try await node.parameters(of: name)
            let elsewhere = try await other.parameters(of: name)
            #expect(here == elsewhere)
            told.append(here)
            #expect(try await node.scramRefusal(name, name == "ada" ? "guess" : "secret") == .wrongProof)
        }
        #expect(Set(told).count == 3 && Set(told.map(\.count)).count == 1)
        try users.apply(.changeUser(name: "root", password: password, roles: nil))
        let later = try await node.parameters(of: "nobody")
        #expect(later == told[2])
        let origin = RequestOrigin(listener: .grpc, host: "a")
        let caller = try await node.authenticate(.password(user: "old", Array("secret".utf8)), from: origin)
        #expect(caller.user == "old", "an older password works by PLAIN")
    }

    @Test func guessesShareTheThrottleOfPasswords() async throws {
        let users = try await FakeUsers()
        let node = users.authenticator()
        #expect(try await node.scramRefusal("ada", "secret") == nil)
        for number in 0..<30 { _ = try await node.scramRefusal("ada", "\(number)", from: "b") }
        #expect(try await node.scramRefusal("ada", "secret", from: "b") == .tooManyAttempts)
        let origin = RequestOrigin(listener: .grpc, host: "b")
        let plain = await node.attempt(.password(user: "ada", Array("secret".utf8)), from: origin)
        #expect(throws: AccessRefusal.tooManyAttempts) { try plain.get() }
        for number in 0..<30 { _ = try await node.scramRefusal("ada", "\(number)") }
        #expect(try await node.scramRefusal("ada", "secret") == nil, "a verified client goes on")
        for number in 0..<30 { _ = try await node.scramRefusal("ada", "\(number)") }
        #expect(try await node.scramRefusal("ada", "secret") == .tooManyAttempts)
        users.advance(seconds: 1)
        #expect(try await node.scramRefusal("ada", "secret", from: "b") == nil)
    }
}
