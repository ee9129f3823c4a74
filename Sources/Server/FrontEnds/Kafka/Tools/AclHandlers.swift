// Kafka's calls for access control lists. DescribeAcls shows what the users' roles allow. A role belongs to many users,
// so a binding can't be created or deleted by itself, and those calls name the command that changes roles.
import AccessControl
import FrontEndKit
import KafkaProtocol
import ServerConfig

enum AclHandlers {
    static func describe(_ request: DescribeAclsRequest, _ context: KafkaContext) async -> DescribeAclsResponse {
        var response = DescribeAclsResponse()
        switch users(context).flatMap({ AclBindings.matching(request.filter, in: $0) }) {
        case .success(let resources): response.resources = resources
        case .failure(let failure):
            context.note(RequestOutcome.rejected)
            (response.errorCode, response.errorMessage) = (failure.code, failure.message)
        }
        return response
    }

    static func create(_ request: CreateAclsRequest, _ context: KafkaContext) async -> CreateAclsResponse {
        let failure = refusalOfChanges(context)
        var outcome = CreateAclsResponse.Outcome()
        (outcome.errorCode, outcome.errorMessage) = (failure.code, failure.message)
        var response = CreateAclsResponse()
        response.outcomes = Array(repeating: outcome, count: request.bindings.count)
        return response
    }

    static func delete(_ request: DeleteAclsRequest, _ context: KafkaContext) async -> DeleteAclsResponse {
        let failure = refusalOfChanges(context)
        var outcome = DeleteAclsResponse.Outcome()
        (outcome.errorCode, outcome.errorMessage) = (failure.code, failure.message)
        var response = DeleteAclsResponse()
        response.outcomes = Array(repeating: outcome, count: request.filters.count)
        return response
    }

    /// The users, if the node checks permissions and the caller may see them.
    private static func users(_ context: KafkaContext) -> Result<AccessTable, KafkaFailure> {
        let authenticator = context.session.server.authenticator
        guard authenticator.mode != .off else {
            return .failure(KafkaFailure(.securityDisabled, "authentication is off; see the node's --auth-mode"))
        }
        if let failure = context.admit(.describeUsers, .brokers).refusal { return .failure(failure) }
        guard let table = authenticator.table() else { return .failure(context.failure(.usersUnknown, .brokers)) }
        return .success(table)
    }

    private static func refusalOfChanges(_ context: KafkaContext) -> KafkaFailure {
        let failure = users(context).refusal
        context.note(RequestOutcome.rejected)
        return failure
            ?? KafkaFailure(
                .policyViolation,
                "Strata has roles instead of ACLs; use `Server users set-role` and `Server users change`")
    }
}
