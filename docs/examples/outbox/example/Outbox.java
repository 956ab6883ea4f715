package example;

import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;

import module java.base;
import org.apache.rocketmq.spring.annotation.ConsumeMode;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Import;
import org.springframework.messaging.MessagingException;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/**
 * A Spring Boot service that takes transfers by HTTP into an outbox. A relay sends them, and an ordered listener books
 * them. Files stand for its tables. A transfer is named ACCOUNT-NUMBER.
 * Each argument plants a bug: skips-failed, overtakes or marks-first.
 */
@EnableAutoConfiguration
@EnableScheduling
@Import(Outbox.Ledger.class)
@RestController
public class Outbox {
    static final Path DIRECTORY = Path.of(System.getenv("RAFTMQ_CHAOS_DIR"));
    static List<String> bugs;
    final RocketMQTemplate template;

    Outbox(RocketMQTemplate template) {
        this.template = template;
    }

    public static void main(String[] arguments) {
        bugs = List.of(arguments);
        List.of("outbox", "sent", "seen", "booked").forEach(table -> append(table, ""));
        var application = new SpringApplication(Outbox.class);
        application.setDefaultProperties(Map.of(
            "server.address", "127.0.0.1",
            "server.port", System.getenv().getOrDefault("PORT", "8080"),
            "logging.level.root", "warn",
            "spring.main.banner-mode", "off",
            "rocketmq.name-server", System.getenv("NAMESRV_ADDR"),
            "rocketmq.producer.group", "relay"));
        application.run();
    }

    @GetMapping("/health")
    String health() {
        return "up";
    }

    @PostMapping("/transfers/{name}")
    void accept(@PathVariable("name") String transfer) {
        append("outbox", transfer + "\n");
    }

    @Scheduled(fixedDelay = 100)
    void relay() {
        var sent = new HashSet<>(rows("sent"));
        for (String transfer : rows("outbox")) {
            if (sent.contains(transfer)) {
                continue;
            }
            if (send(transfer) || bugs.contains("skips-failed")) {
                append("sent", transfer + "\n");
            } else if (!bugs.contains("overtakes")) {
                return;
            }
        }
    }

    boolean send(String transfer) {
        var message = MessageBuilder.withPayload(transfer).setHeader("KEYS", transfer).build();
        try {
            template.syncSendOrderly("Transfers", message, transfer.split("-")[0]);
            return true;
        } catch (MessagingException _) {
            return false;
        }
    }

    @RocketMQMessageListener(topic = "Transfers", consumerGroup = "ledger", consumeMode = ConsumeMode.ORDERLY)
    static class Ledger implements RocketMQListener<String> {
        @Override
        public void onMessage(String transfer) {
            if (rows(bugs.contains("marks-first") ? "seen" : "booked").contains(transfer)) {
                return;
            }
            append("seen", transfer + "\n");
            try {
                // Stands for a call to another service.
                Thread.sleep(100);
            } catch (InterruptedException error) {
                throw new IllegalStateException(error);
            }
            append("booked", transfer + "\n");
        }
    }

    static synchronized List<String> rows(String table) {
        try {
            return Files.readAllLines(DIRECTORY.resolve(table));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    static synchronized void append(String table, String text) {
        try {
            Files.writeString(DIRECTORY.resolve(table), text, CREATE, APPEND);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
