// Users, roles and tokens over HTTP:
//
//   POST    /bootstrap               {"token","name","password"}     makes the first administrator, once
//   GET     /whoami                                                  the caller's name, roles and permissions
//   GET     /users  /roles
//   POST    /users                   {"name","password"?,"roles"?}
//   PATCH   /users/NAME              {"password"?,"roles"?}
//   POST    /users/NAME/tokens       {"seconds"?}                    {"id","token","expires"?}
//   PUT     /roles/NAME              {"permissions"}
//   DELETE  /users/NAME  /users/NAME/tokens/ID  /roles/NAME
//
// A secret that is not UTF-8 comes as "passwordBase64" or "tokenBase64". A change of a user that would lock the
// administrators out needs `force=true`, in the query or the body.
//
// All but the first two need `manage:users`, whose holder can give any role to anybody. Each change is audited. No
// answer may show a hash, and no audit event a secret.
package import AccessControl
import Cluster
import Foundation
package import FrontEndKit
import HTTPTypes
import Hummingbird
import NIOCore

/// Answers the requests about users.
package struct UserRoutes: Sendable {
    /// Bytes of a new password.
    static let passwordBytesAllowed = 8...PasswordHasher.passwordBytesMax
    /// The longest life of a token that expires: ten years. A request for more gets 400.
    static let tokenSecondsMax: UInt64 = 3650 * 86_400
    /// The largest body of `POST /bootstrap`, the only one that an unauthenticated caller may send. A larger or a
    /// chunked body gets 413.
    static let bootstrapBodyBytesMax = 4096

    private let admission: ServiceAdmission<ServiceHandle<any AccessService>>
    let authenticator: Authenticator
    /// Nil if authentication is off.
    let bootstrapToken: BootstrapToken?

    package init(
        service: ServiceHandle<any AccessService>, authenticator: Authenticator, bootstrapToken: BootstrapToken?
    ) {
        admission = ServiceAdmission(to: service)
        self.authenticator = authenticator
        self.bootstrapToken = bootstrapToken
    }

    package func add(to table: HTTPRouteTable) {
        let (admin, manager) = (table.operations.admin, HTTPAccess.operation(.manageUsers))
        table.add("/bootstrap", admin, [([.post], .anybody, bootstrap)])
        table.add("/whoami", admin, [([.get, .head], .authenticated, { _, context in try describe(context.caller) })])
        table.add(
            "/users", admin,
            [([.get, .head], manager, { _, _ in try answer(UsersDocument(current())) }), ([.post], manager, addUser)])
        table.add("/users/{name}", admin, [([.patch], manager, changeUser), ([.delete], manager, removeUser)])
        table.add("/users/{name}/tokens", admin, [([.post], manager, addToken)])
        table.add("/users/{name}/tokens/{id}", admin, [([.delete], manager, revokeToken)])
        table.add("/roles", admin, [([.get, .head], manager, { _, _ in try answer(RolesDocument(current())) })])
        table.add("/roles/{name}", admin, [([.put], manager, setRole), ([.delete], manager, removeRole)])
    }

    // MARK: Handlers

    private func bootstrap(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        guard let bootstrapToken else {
            throw HTTPProblem(
                status: .conflict,
                message: "authentication is off; start the node with --auth-mode optional or require")
        }
        guard let length = Self.bodyLength(of: request), length <= Self.bootstrapBodyBytesMax else {
            throw HTTPProblem(
                status: .contentTooLarge,
                message: "send a body of at most \(Self.bootstrapBodyBytesMax) bytes, with Content-Length")
        }
        let body = try await HTTPBody(
            of: request, context, known: ["token", "tokenBase64", "name", "password", "passwordBase64"],
            example: #"{"token":"...","name":"ada","password":"..."}"#)
        let caller = context.caller
        if let refusal = bootstrapToken.refusal(of: try body.bytes("token") ?? [], from: caller.origin.host) {
            throw caller.refuse(refusal, "user.bootstrap", "users")
        }
        // A token that is used up must not cost a hash or an entry of the log. The controller decides a race.
        guard try !current().wasBootstrapped else {
            let message = "the cluster has its first administrator already; ask that user for access"
            _ = caller.refuse(AccessRefusal(.denied, message), "user.bootstrap", "users")
            throw HTTPProblem(status: .conflict, message: message)
        }
        let name = try body.required("name")
        guard let password = try await password(in: body) else { throw body.missing("password") }
        return try await manage(.bootstrap(name: name, password: password), context)
    }

    private func describe(_ caller: Caller) throws -> Response {
        let user = caller.user.flatMap { authenticator.table()?.user(named: $0) }
        return try answer(
            CallerDocument(
                user: caller.user ?? "", roles: user?.roles ?? [],
                permissions: caller.grants.permissions.map(\.description)))
    }

    private func addUser(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let body = try await HTTPBody(
            of: request, context, known: ["name", "password", "passwordBase64", "roles"],
            example: #"{"name":"ada","password":"...","roles":["monitor"]}"#)
        let (name, roles) = try (body.required("name"), body.words("roles") ?? [])
        return try await manage(.addUser(name: name, password: password(in: body), roles: roles), context)
    }

    private func changeUser(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let (body, isForced) = try await forcible(
            request, context, known: ["password", "passwordBase64", "roles"],
            example: #"{"password":"...","roles":["monitor"]}"#)
        let roles = try body.words("roles")
        let password = try await password(in: body)
        guard roles != nil || password != nil else { throw HTTPProblem.badRequest("give 'password', 'roles' or both") }
        let change = AccessChange.changeUser(name: part("name", context), password: password, roles: roles)
        return try await manage(change, context, isForced: isForced)
    }

    private func removeUser(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let isForced = try await forcible(request, context).isForced
        return try await manage(.removeUser(name: part("name", context)), context, isForced: isForced)
    }

    private func addToken(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        // `?seconds=60` must not make a token that never expires.
        guard request.uri.query == nil else { throw HTTPProblem.badRequest("send 'seconds' in a JSON body") }
        var seconds: UInt64?
        if Self.bodyLength(of: request) != 0 {
            let body = try await HTTPBody(of: request, context, known: ["seconds"], example: #"{"seconds":3600}"#)
            seconds = try body.number("seconds")
        }
        guard (1...Self.tokenSecondsMax).contains(seconds ?? 1) else {
            throw HTTPProblem.badRequest(
                "a token lasts 1 to \(Self.tokenSecondsMax) seconds; leave 'seconds' out for one that never expires")
        }
        let (token, now) = (AccessToken(), authenticator.clock.seconds())
        let stored = User.Token(id: token.id, digest: token.digest, expirySeconds: seconds.map { now + $0 })
        _ = try await manage(.addToken(user: part("name", context), token: stored, nowSeconds: now), context)
        return try answer(TokenDocument(id: token.id, expires: stored.expirySeconds, token: token.text))
    }

    private func revokeToken(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let isForced = try await forcible(request, context).isForced
        let change = AccessChange.revokeToken(user: part("name", context), id: part("id", context))
        return try await manage(change, context, isForced: isForced)
    }

    private func setRole(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let body = try await HTTPBody(
            of: request, context, known: ["permissions"], example: #"{"permissions":["read:topic:orders"]}"#)
        guard let texts = try body.words("permissions") else { throw body.missing("permissions") }
        let permissions = try texts.map { text in
            if let permission = Permission(text) { return permission }
            throw HTTPProblem.badRequest(
                "'\(text.prefix(AccessLimits.patternBytesMax))' is not a permission; write ACTION:KIND[:PATTERN], "
                    + "such as read:topic:orders, read:group:*, write:key:app/* or manage:cluster")
        }
        return try await manage(.setRole(Role(name: part("name", context), permissions: permissions)), context)
    }

    private func removeRole(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        try await HTTPBody.refuseInput(of: request, context)
        return try await manage(.removeRole(name: part("name", context)), context)
    }

    // MARK: Their steps

    /// Nil if the body comes in chunks.
    private static func bodyLength(of request: Request) -> Int? {
        request.headers[.transferEncoding] == nil ? Int(request.headers[.contentLength] ?? "0") : nil
    }

    /// Reads the optional body of a change that can be forced.
    private func forcible(
        _ request: Request, _ context: HTTPRequestContext, known: [String] = [], example: String = "no body"
    ) async throws -> (body: HTTPBody, isForced: Bool) {
        let text = request.uri.query ?? ""
        guard ["", "force=true", "force=false"].contains(text) else {
            throw HTTPProblem.badRequest("this request takes no query but force=true")
        }
        let body = try await HTTPBody(
            of: request, context, known: known + ["force"], example: example, beside: QueryParameters(text),
            isOptional: true)
        return (body, try body.boolean("force") ?? (text == "force=true"))
    }

    /// A part of the path. A broken one is empty, which is no valid name.
    private func part(_ name: String, _ context: HTTPRequestContext) -> String {
        context.parameters.get(name)?.removingPercentEncoding ?? ""
    }

    private func current() throws(AccessRefusal) -> AccessTable {
        guard let table = authenticator.table() else { throw .usersUnknown }
        return table
    }

    private func password(in body: HTTPBody) async throws -> PasswordHash? {
        guard let password = try body.bytes("password") else { return nil }
        let allowed = Self.passwordBytesAllowed
        guard allowed.contains(password.count) else {
            throw HTTPProblem.badRequest(
                "a password has \(allowed.lowerBound) to \(allowed.upperBound) bytes; choose another")
        }
        return try await authenticator.hasher.hash(password)
    }

    /// Makes a change. It is admitted here again, because a caller could hold a body back until after its own removal.
    private func manage(_ change: AccessChange, _ context: HTTPRequestContext, isForced: Bool = false) async throws
        -> Response
    {
        let caller = context.caller
        do {
            try await admission.perform(
                .changeUsers(change), from: caller, rates: .paid, audit: .detail(change.auditDetail)
            ) { service in
                try change.validate()
                guard service.current != nil else { throw AccessError(.unavailable, "the node is starting; try again") }
                let outcome = await service.call(.write) { service, done in
                    guard change.mayLockOut, !isForced else { return service.change(change) { done(.success($0)) } }
                    service.change(change, unless: { lockout(in: $0, by: change, of: caller) }) { done(.success($0)) }
                }
                try outcome.get().get()
            }
        } catch let error as AccessError {
            throw HTTPProblem(access: error)
        }
        if change.mayEndRights { await authenticator.lease?.outlastOthers() }
        return try answer(ChangeAnswer(success: true))
    }

    private func lockout(in table: AccessTable, by change: AccessChange, of caller: Caller) -> AccessError? {
        var certified: String?
        if case .user(let name, _, .certificate) = caller.identity { certified = name }
        return table.lockout(by: change, nowSeconds: authenticator.clock.seconds(), certified: certified)
    }

    private func answer(_ document: some Encodable) throws -> Response {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return .json(.ok, ByteBuffer(bytes: try encoder.encode(document)), [.cacheControl: "no-store"])
    }
}

extension HTTPProblem {
    fileprivate init(access error: AccessError) {
        switch error.code {
        case .invalid: self.init(status: .badRequest, message: error.description)
        case .notFound: self.init(status: .notFound, message: error.description)
        case .conflict: self.init(status: .conflict, message: error.description)
        case .unavailable: self.init(RequestError.unavailable(error.description))
        case .unknown: self.init(RequestError.unknown(error.description))
        }
    }
}

extension AccessChange {
    fileprivate var mayEndRights: Bool {
        switch self {
        case .changeUser, .removeUser, .revokeToken, .setRole: true
        case .bootstrap, .addUser, .addToken, .removeRole: false
        }
    }

    fileprivate var auditDetail: String {
        func detail(_ password: PasswordHash?, _ roles: [String]?) -> String {
            var parts = password == nil ? [] : ["new password"]
            if let roles { parts.append("roles [\(roles.joined(separator: " "))]") }
            return parts.joined(separator: ", ")
        }
        return switch self {
        case .addUser(_, let hash, let roles): detail(hash, roles)
        case .changeUser(_, let hash, let roles): detail(hash, roles)
        case .addToken(_, let token, _): token.id
        case .revokeToken(_, let id): id
        case .setRole(let role): role.permissions.map(\.description).joined(separator: " ")
        case .bootstrap, .removeUser, .removeRole: ""
        }
    }
}
