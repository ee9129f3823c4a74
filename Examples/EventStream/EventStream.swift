// A small event stream: makes a topic, sends events to it from several tasks, reads them back, and bills them as a
// member of a consumer group. Then it writes an invoice for each of them, exactly once.
//
//     swift run EventStream 127.0.0.1:9092
import StrataClient

@main
struct EventStream {
    static func main() async throws {
        let client = try StrataClient(endpoints: [CommandLine.arguments.dropFirst().first ?? "127.0.0.1:9092"])
        try await client.createTopic("orders", partitions: 3)
        try await produce(to: "orders", client)
        try await consume("orders", client)
        try await bill("orders", client)
        try await client.createTopic("invoices", partitions: 1)
        try await invoice(client)
        await client.close()
    }

    /// Orders of one customer have the same key, so they stay in their order.
    static func produce(to topic: String, _ client: StrataClient) async throws {
        try await client.withProducer { producer in
            try await withThrowingTaskGroup(of: Void.self) { group in
                for customer in ["ada", "grace", "barbara"] {
                    group.addTask {
                        for number in 1...3 {
                            let order = OutgoingRecord(key: customer, value: "order \(number) of \(customer)")
                            let receipt = try await producer.send(order, to: topic)
                            print("stored in partition \(receipt.partition) at \(receipt.offset ?? 0)")
                        }
                    }
                }
                try await group.waitForAll()
            }
        }
    }

    /// Reads what is there. With `follows`, the loop would wait for more.
    static func consume(_ topic: String, _ client: StrataClient) async throws {
        for try await order in client.records(of: topic, from: .earliest, options: ReadOptions(follows: false)) {
            print("\(order.partition) @ \(order.offset): \(String(decoding: order.value ?? [], as: UTF8.self))")
        }
    }

    /// Goes on where the group was. Without `prefix`, it would wait for more.
    static func bill(_ topic: String, _ client: StrataClient) async throws {
        try await client.withConsumer(group: "billing", topics: [topic]) { consumer in
            for try await order in consumer.prefix(9) {
                print("billed \(String(decoding: order.value ?? [], as: UTF8.self))")
            }
        }
    }

    /// The invoices and the group's offsets are committed together. A service would loop without the count.
    static func invoice(_ client: StrataClient) async throws {
        let producer = try await client.transactionalProducer(id: "invoicing-1")
        var options = ConsumerOptions()
        options.commitInterval = nil
        try await client.withConsumer(group: "invoicing", topics: ["orders"], options: options) { consumer in
            var count = 0
            while count < 9, let orders = try await consumer.nextRecords() {
                do {
                    try await producer.withTransaction(consuming: consumer) { transaction in
                        for order in orders {
                            let invoice = OutgoingRecord(key: order.key, value: order.value)
                            try await transaction.enqueue(invoice, to: "invoices")
                        }
                    }
                    count += orders.count
                } catch let error as ClientError where error.reason == .aborted {
                    print("these orders will be read again: \(error)")
                }
            }
        }
        await producer.close()
    }
}
