// The times and the faults of a scenario, as the user writes them.
import LabCluster
import LoadCore
import UserInput

/// A time after the beginning of the first load.
enum Moment: Hashable, Sendable {
    case seconds(Double)
    /// A share of the whole time, so that a scenario keeps its shape at any `--duration`.
    case percent(Double)

    init(parsing text: String, of option: String) throws(LoadGenError) {
        if text.hasSuffix("%"), let percent = Double(text.dropLast()), (0..<100).contains(percent) {
            self = .percent(percent)
        } else if let seconds = try? TypedOption.seconds(text), seconds >= 0 {
            self = .seconds(seconds)
        } else {
            throw .usage("--\(option): \(TypedValue.quoted(text)) is not a time; write for example 90s, 10m or 50%")
        }
    }

    func seconds(of whole: Double) -> Double {
        switch self {
        case .seconds(let seconds): seconds
        case .percent(let percent): whole * percent / 100
        }
    }
}

struct PlannedFault: Hashable, Sendable {
    enum Action: Hashable, Sendable {
        /// A fault of the keys' leader, which is undone after this time.
        case leader(LeaderFault, seconds: Double)
        /// A line for the shell.
        case command(String)
    }

    let moment: Moment
    let action: Action
    /// As the user wrote it, without the time.
    let text: String

    private static let secondsUsual: Double = 5
    private static let faults: [String] = LeaderFault.allCases.filter { $0 != .rollingRestart }.map(\.rawValue)

    /// Parses `10m kill leader for 30s` or `50% run COMMAND`.
    init(parsing line: String) throws(LoadGenError) {
        let parts = line.split(separator: " ", maxSplits: 1).map { TypedValue.trimmed(String($0)) }
        moment = try Moment(parsing: parts.first ?? "", of: "at")
        text = parts.dropFirst().joined()
        if text.hasPrefix("run ") {
            action = .command(String(text.dropFirst("run ".count)))
            return
        }
        guard let match = text.wholeMatch(of: /(\S+)(?: +leader)?(?: +for +(.+))?/),
            let fault = TypedValue.choice(String(match.1), among: Self.faults).flatMap(LeaderFault.init(rawValue:)),
            let seconds = try? TypedOption.seconds(match.2.map(String.init) ?? "\(Self.secondsUsual)"), seconds >= 0
        else {
            throw .usage(
                "--at: \(TypedValue.quoted(line)) is not a fault; after the time, write 'kill leader for 5s' or "
                    + "'run COMMAND'. The faults are \(Self.faults.joined(separator: ", "))")
        }
        action = .leader(fault, seconds: fault == .transfer ? 0 : seconds)
    }

    var leaderFault: LeaderFault? {
        if case .leader(let fault, _) = action { fault } else { nil }
    }
}
