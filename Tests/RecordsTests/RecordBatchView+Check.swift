@testable import Records

extension RecordBatchView {
    /// The check of an admission, without its limits.
    func checkRecords() throws(RecordsError) { _ = try newestOfCheckedRecords(within: .unlimited) }
}
