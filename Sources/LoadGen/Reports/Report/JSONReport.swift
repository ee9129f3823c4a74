// run.json: the whole report, snake_case, keys sorted, so that two files can be compared line by line.
internal import Foundation

/// Encoding and decoding of run.json.
public enum JSONReport {
    /// The report plus the verdicts, the headline and the notes, which readers should not have to work out.
    private struct Envelope: Encodable {
        var report: RunReport

        private enum Key: String, CodingKey {
            case valid, verdict, headline, notes, figures
        }

        func encode(to encoder: any Encoder) throws {
            try report.encode(to: encoder)
            var fields = encoder.container(keyedBy: Key.self)
            try fields.encode(report.valid, forKey: .valid)
            try fields.encode(RunVerdict(report).message, forKey: .verdict)
            try fields.encode(HeadlineFigure.all(of: report), forKey: .headline)
            if !report.notes.isEmpty { try fields.encode(report.notes, forKey: .notes) }
            try fields.encode(report.figureVerdicts, forKey: .figures)
        }
    }

    /// Returns the text of run.json.
    /// - Throws: ``LabError`` if a value has no JSON form.
    public static func encode(_ report: RunReport) throws(LabError) -> String {
        do {
            return try text(of: Envelope(report: report))
        } catch {
            throw LabError("the report could not be written as JSON: \(error)")
        }
    }

    /// Encodes any result in the style of run.json.
    package static func text(of value: some Encodable) throws -> String {
        let encoder = JSONEncoder()
        encoder.keyEncodingStrategy = .convertToSnakeCase
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try encoder.encode(value), as: UTF8.self) + "\n"
    }

    /// Parses the text of run.json.
    /// - Throws: ``LabError`` if the text is not a report, has another schema, or has a number beyond 10¹⁵.
    public static func decode(_ text: String) throws(LabError) -> RunReport {
        guard !text.allSatisfy(\.isWhitespace) else { throw LabError("this is not a report of LoadGen: it is empty") }
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        var report: RunReport
        do {
            report = try decoder.decode(RunReport.self, from: Data(text.utf8))
        } catch {
            throw LabError("this is not a report of LoadGen: \(reason(error))")
        }
        guard report.schema == RunReport.schemaName else {
            throw LabError("this report has schema \(report.schema); this version reads \(RunReport.schemaName) only")
        }
        if let path = StoredNumbers.firstExcess(in: report) {
            throw LabError("\(path.dropFirst()) is beyond 1e15, which no run measures; the report is damaged")
        }
        // Releases up to 0.19.0 stored the command line as it was typed.
        report.command = Secrets.hidden(in: report.command)
        return report
    }

    private static func reason(_ error: any Error) -> String {
        guard let error = error as? DecodingError else { return "\(error)" }
        switch error {
        case .keyNotFound(let key, let context): return "\(name(context.codingPath + [key])) is missing"
        case .valueNotFound(_, let context): return "\(name(context.codingPath)) has no value"
        case .typeMismatch(_, let context): return "\(name(context.codingPath)) has a value of the wrong kind"
        case .dataCorrupted(let context) where !context.codingPath.isEmpty:
            return "\(name(context.codingPath)) has a value that it can't have"
        default: return "it is not JSON, is cut off, or has a number that does not fit its field"
        }
    }

    private static func name(_ keys: [any CodingKey]) -> String {
        var path = ""
        for key in keys {
            path += key.intValue.map { "[\($0)]" } ?? ".\(StoredNumbers.key(of: key.stringValue))"
        }
        return path.isEmpty ? "the text" : String(path.dropFirst())
    }
}
