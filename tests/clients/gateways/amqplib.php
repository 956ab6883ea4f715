<?php
// Debian's php-amqplib with its defaults. The argument is a port on loopback.

declare(strict_types=1);

require_once 'PhpAmqpLib/autoload.php';

use PhpAmqpLib\Connection\AMQPStreamConnection;
use PhpAmqpLib\Message\AMQPMessage;
use PhpAmqpLib\Wire\AMQPTable;

const LIMIT_S = 60;

$connection = new AMQPStreamConnection('127.0.0.1', (int) $argv[1], 'guest', 'guest');
$channel = $connection->channel();
$channel->queue_declare('jobs', arguments: new AMQPTable(['x-max-priority' => 10]));
$channel->confirm_select();
foreach (['routine' => 1, 'urgent' => 9] as $body => $priority) {
    $channel->basic_publish(new AMQPMessage($body, ['priority' => $priority]), '', 'jobs');
}
$channel->wait_for_pending_acks(LIMIT_S);
$bodies = [];
$channel->basic_consume('jobs', callback: function (AMQPMessage $message) use (&$bodies): void {
    $bodies[] = $message->getBody();
    $message->ack();
});
while (count($bodies) < 2) {
    $channel->wait(timeout: LIMIT_S);
}
$connection->close();
echo $bodies === ['urgent', 'routine'] ? 'PASS' : 'FAIL', " jobs_come_by_priority\n";
