// Passwords and tokens are read as editors save them, from the files that flags or variables name.
import StrataClient
import SuiteTraits
import TestSupport
import Testing

@Suite(.shared) struct SavedSecretsTests {
    private struct Flags: SecurityFlags {
        var tls = false
        var caFile, certFile, keyFile, user, passwordFile, tokenFile: String?
    }

    @Test(arguments: SavedText.readable) func everyEncodingIsRead(saved: SavedText) throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let file = try saved.write("example-1 \r\n", as: "secret", in: folder)
        let password = try Flags(user: "ada", passwordFile: file).readOptions(environment: [:])
        #expect(password.credentials == .password(user: "ada", password: "example-1 "))
        #expect(try Flags(tokenFile: file).readOptions(environment: [:]).credentials == .token("example-1"))
    }

    @Test func flagsGoBeforeVariables() throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let file = try SavedText.plain.write("secret\n", as: "secret", in: folder)
        let environment = ["STRATA_USER": "ada", "STRATA_PASSWORD_FILE": file, "STRATA_CA_FILE": ""]
        func credentials(_ flags: Flags) throws -> Credentials? {
            try flags.readOptions(environment: environment).credentials
        }
        #expect(try credentials(Flags()) == .password(user: "ada", password: "secret"))
        #expect(try credentials(Flags(user: "bob")) == .password(user: "bob", password: "secret"))
        #expect(try credentials(Flags(tokenFile: file)) == .token("secret"))
        #expect(try SecuritySettings(Flags(certFile: "bob.pem"), environment: environment).user == nil)
    }

    @Test func aVariableTurnsOnTLS() throws {
        #expect(try SecuritySettings(Flags(), environment: ["STRATA_TLS": "Yes"]).tls)
        #expect(try !SecuritySettings(Flags(), environment: ["STRATA_TLS": "0"]).tls)
        #expect(throws: ClientError.self) { try SecuritySettings(Flags(), environment: ["STRATA_TLS": "maybe"]) }
    }
}
