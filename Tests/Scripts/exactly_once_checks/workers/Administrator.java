import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.ProducerState;
import org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.kafka.clients.admin.TransactionListing;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.TransactionalIdNotFoundException;
import org.apache.kafka.common.serialization.StringSerializer;

/** Finds, describes and fences an open transaction with Admin. Prints "true" or "false" before each case. */
public final class Administrator {
    private static final String ID = "inspected";
    private static final int TIMEOUT_MS = 600_000;
    private static final TopicPartition PARTITION = new TopicPartition("inspected", 0);

    private final Admin admin;
    private final KafkaProducer<String, String> producer;

    private Administrator(String bootstrap) {
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        producer = new KafkaProducer<>(
            Map.of("bootstrap.servers", bootstrap, "transactional.id", ID, "transaction.timeout.ms", TIMEOUT_MS),
            new StringSerializer(), new StringSerializer());
    }

    public static void main(String[] words) throws Exception {
        var administrator = new Administrator(words[0]);
        administrator.fence(administrator.inspect());
        System.out.println("done");
        System.exit(0);
    }

    private static void check(String name, boolean holds, Object found) {
        System.out.println(holds + " " + name + ": " + found);
    }

    private static void expectError(String name, Class<?> kind, Callable<?> call) {
        try {
            check(name, false, call.call());
        } catch (Exception error) {
            check(name, kind.isInstance(error) || kind.isInstance(error.getCause()), error);
        }
    }

    private TransactionDescription inspect() throws Exception {
        admin.createTopics(List.of(new NewTopic(PARTITION.topic(), 1, (short) -1))).all().get();
        producer.initTransactions();
        check("a new id is empty", describe(ID).state() == TransactionState.EMPTY, describe(ID));
        var begin = System.currentTimeMillis();
        producer.beginTransaction();
        for (var value : List.of("first", "second")) {
            producer.send(new ProducerRecord<>(PARTITION.topic(), value)).get();
        }
        var open = describe(ID);
        check("describeTransactions shows the open transaction",
              open.state() == TransactionState.ONGOING && open.topicPartitions().equals(Set.of(PARTITION))
                  && open.transactionTimeoutMs() == TIMEOUT_MS
                  && open.transactionStartTimeMs().orElse(0) >= begin - 1000,
              open);
        expectError("an unknown id is not found", TransactionalIdNotFoundException.class, () -> describe("unknown"));
        var found = list(new ListTransactionsOptions().filterStates(Set.of(TransactionState.ONGOING)), List.of(ID));
        check("listTransactions filters by state", found.equals(List.of(ID)), found);
        found = list(new ListTransactionsOptions().filterProducerIds(Set.of(open.producerId())), List.of(ID));
        check("listTransactions filters by producer", found.equals(List.of(ID)), found);
        found = list(new ListTransactionsOptions().filterOnDuration(TIMEOUT_MS));
        check("listTransactions filters by duration", !found.contains(ID), found);
        var all = List.of(ID, "source", "worker-0", "worker-1", "worker-2");
        found = list(new ListTransactionsOptions(), all);
        check("listTransactions names each id once", found.equals(all), found);
        var state = state();
        check("describeProducers shows the transaction's first offset",
              state.producerId() == open.producerId() && state.producerEpoch() == open.producerEpoch()
                  && state.lastSequence() == 1 && state.currentTransactionStartOffset().equals(OptionalLong.of(0)),
              state);
        check("listOffsets stops at the open transaction", stableOffset() == 0, stableOffset());
        return open;
    }

    private void fence(TransactionDescription open) throws Exception {
        var fenced = admin.fenceProducers(List.of(ID));
        var epoch = fenced.epochId(ID).get();
        check("fenceProducers raises the epoch",
              fenced.producerId(ID).get() == open.producerId() && epoch > open.producerEpoch(), epoch);
        var state = state();
        check("fenceProducers aborts", stableOffset() == 3 && state.currentTransactionStartOffset().isEmpty(), state);
        expectError("the fenced producer can't commit", ProducerFencedException.class, () -> {
            producer.commitTransaction();
            return "committed";
        });
    }

    private TransactionDescription describe(String id) throws Exception {
        return admin.describeTransactions(List.of(id)).description(id).get();
    }

    private List<String> list(ListTransactionsOptions options) throws Exception {
        var found = admin.listTransactions(options).all().get();
        return found.stream().map(TransactionListing::transactionalId).sorted().toList();
    }

    /** The client asks each broker at another moment, so it misses a coordinator that moves meanwhile. */
    private List<String> list(ListTransactionsOptions options, List<String> wanted) throws Exception {
        var found = list(options);
        for (int attempt = 0; attempt < 60 && !found.containsAll(wanted); attempt++) {
            Thread.sleep(500);
            found = list(options);
        }
        return found;
    }

    private ProducerState state() throws Exception {
        return admin.describeProducers(List.of(PARTITION)).partitionResult(PARTITION).get().activeProducers().get(0);
    }

    private long stableOffset() throws Exception {
        var options = new ListOffsetsOptions(IsolationLevel.READ_COMMITTED);
        return admin.listOffsets(Map.of(PARTITION, OffsetSpec.latest()), options).all().get().get(PARTITION).offset();
    }
}
