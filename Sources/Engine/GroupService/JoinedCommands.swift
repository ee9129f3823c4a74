// Commands that were proposed at the same time, as one log entry: hundreds of commits then cost one frame, one write to
// the store and one turn of each replica. Each is applied and answered as if it had been alone.
import Base

enum JoinedCommands {
    /// The first byte of joined commands. No single command has this tag.
    private static let tag: UInt8 = 11

    static func join(_ commands: [[UInt8]]) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(tag)
        writer.write(UInt32(commands.count))
        for command in commands { writer.write(counted: command) }
        return writer.bytes
    }

    /// Splits an entry into its commands. A payload that is not a valid list counts as one command.
    static func split(_ payload: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
        var reader = ByteReader(payload)
        guard reader.read(UInt8.self) == tag, let count = reader.read(UInt32.self) else { return [payload] }
        var commands: [ArraySlice<UInt8>] = []
        for _ in 0..<count {
            guard let command = reader.readCounted() else { return [payload] }
            commands.append(command)
        }
        return reader.isAtEnd ? commands : [payload]
    }
}
