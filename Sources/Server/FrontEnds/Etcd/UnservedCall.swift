// The calls of etcd's API that Strata does not serve. Each answers UNIMPLEMENTED, and names the command for its job.
package import GRPCCore

/// One such call.
package struct UnservedCall: Sendable {
    /// Below the package `etcdserverpb`, and below the gateway's `/v3/`.
    private let method: String
    private let path: String
    private let advice: String

    private init(_ method: String, _ path: String, _ advice: String) {
        (self.method, self.path, self.advice) = (method, path, advice)
    }

    private static let all: [UnservedCall] = [
        .init("Cluster/MemberAdd", "cluster/member/add", "start the node with --join, and run `Server cluster add`"),
        .init("Cluster/MemberRemove", "cluster/member/remove", "run `Server cluster remove`"),
        .init("Cluster/MemberUpdate", "cluster/member/update", "run `Server serve` with the new --advertise"),
        .init("Cluster/MemberPromote", "cluster/member/promote", "run `Server cluster promote`"),
        .init("Maintenance/Snapshot", "maintenance/snapshot", "run `Server backup`, and later `Server restore`"),
        .init("Maintenance/Hash", "maintenance/hash", "call HashKV, or run `Server storage verify` on a stopped node"),
        .init("Maintenance/Downgrade", "maintenance/downgrade", "run `Server serve` with the old --feature-level"),
        .init("Auth/AuthEnable", "auth/enable", "run `Server serve --auth-mode require` and `Server users bootstrap`"),
        .init("Auth/AuthDisable", "auth/disable", "run `Server serve --auth-mode off`"),
        .init("Auth/AuthStatus", "auth/status", "run `Server config show`, and read the setting auth.mode"),
        .init("Auth/UserAdd", "auth/user/add", "run `Server users add`"),
        .init("Auth/UserGet", "auth/user/get", "run `Server users list`"),
        .init("Auth/UserList", "auth/user/list", "run `Server users list`"),
        .init("Auth/UserDelete", "auth/user/delete", "run `Server users remove`"),
        .init("Auth/UserChangePassword", "auth/user/changepw", "run `Server users change`"),
        .init("Auth/UserGrantRole", "auth/user/grant", "run `Server users change`"),
        .init("Auth/UserRevokeRole", "auth/user/revoke", "run `Server users change`"),
        .init("Auth/RoleAdd", "auth/role/add", "run `Server users set-role`"),
        .init("Auth/RoleGet", "auth/role/get", "run `Server users roles`"),
        .init("Auth/RoleList", "auth/role/list", "run `Server users roles`"),
        .init("Auth/RoleDelete", "auth/role/delete", "run `Server users remove-role`"),
        .init("Auth/RoleGrantPermission", "auth/role/grant", "run `Server users set-role`"),
        .init("Auth/RoleRevokePermission", "auth/role/revoke", "run `Server users set-role`"),
    ]

    /// The answer to a gRPC call; nil unless it is one of these.
    package static func failure(ofGRPCPath path: String) -> RPCError? {
        let prefix = "/etcdserverpb."
        guard path.hasPrefix(prefix) else { return nil }
        return all.first { $0.method == path.dropFirst(prefix.count) }?.failure
    }

    /// The answer to a path below `/v3/` that has no route.
    static func failure(ofGatewayPath path: Substring) -> RPCError {
        all.first { $0.path == path }?.failure
            ?? RPCError(code: .unimplemented, message: "Strata does not serve this call of etcd's API")
    }

    private var failure: RPCError {
        RPCError(code: .unimplemented, message: "Strata does not serve etcd's \(method); instead, \(advice)")
    }
}
