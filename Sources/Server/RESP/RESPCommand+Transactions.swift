// Strata has no transactions, but client libraries send them: by default redis-py wraps every pipeline in MULTI and
// EXEC. Refusing only those two would run the commands between them and then report a failure. So the whole transaction
// is refused, as Redis does when one of its commands is invalid.

extension RESPReply {
    /// The answer to MULTI.
    static let noTransactions = RESPReply.error(
        "ERR there are no transactions here: send the commands without MULTI and EXEC")
}

extension RESPRequest {
    /// Parses a command that follows a refused MULTI.
    ///
    /// `cameWithIt` means that both arrived in one socket read. Otherwise the client may have seen the refusal and may
    /// never send EXEC or DISCARD, so any other command closes the connection.
    init(behindMulti parser: RESPParser, cameWithIt: Bool) {
        switch parser.withArgument(0, CommandName.pack) {
        case CommandName.exec:
            self = .endTransaction(
                .error("EXECABORT Transaction discarded: there are none here, and nothing of it was carried out"))
        case CommandName.discard: self = .endTransaction(.ok)
        case CommandName.quit: self = .reply(.goodbye)
        default:
            let refusal = "ERR not carried out: it stands behind MULTI, which DISCARD ends"
            self = .reply(cameWithIt ? .error(refusal) : .fatal(refusal + "; the connection is closed"))
        }
    }
}
