<?php
// For test_php_sessions.py: counts the visits of a session. PHP reports a session that it could not read or write only with a warning.
set_error_handler(fn($level, $message) => throw new ErrorException($message));
set_exception_handler(function ($error) {
    http_response_code(500);
    echo $error->getMessage();
});
session_start();
$visits = $_SESSION["visits"] = ($_SESSION["visits"] ?? 0) + 1;
session_write_close();
echo session_id(), " ", $visits;
