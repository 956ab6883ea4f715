package org.raftmq.official;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.List;

/**
 * {@code FailoverTable <name servers>}: producers and consumers at work while the runner causes faults.
 * One side has the client's defaults, the other the settings that docs/applications/clients.md recommends.
 *
 * <p>When a round begins, it answers {@code mark} with {@code MARKED}. When the round ends, it answers
 * {@code report} with a line {@code ROUND} for each side. It answers {@code end} with a line {@code END}
 * for each side.
 */
final class FailoverTable {
    public static void main(String[] arguments) throws Exception {
        List<FailoverSide> sides = List.of(
                new FailoverSide(arguments[0], "default", false),
                new FailoverSide(arguments[0], "tuned", true));
        for (FailoverSide side : sides) {
            side.start();
        }
        say("READY");
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String command; (command = commands.readLine()) != null; ) {
            for (FailoverSide side : sides) {
                switch (command) {
                    case "mark" -> side.mark();
                    case "report" -> say("ROUND " + side.report());
                    case "end" -> say("END " + side.end());
                    default -> throw new IllegalArgumentException(command);
                }
            }
            say(command.equals("mark") ? "MARKED" : "DONE");
        }
        Runtime.getRuntime().halt(0);
    }

    private static void say(String line) {
        System.out.println(line);
        System.out.flush();
    }
}
