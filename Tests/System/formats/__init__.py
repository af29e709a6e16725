"""What earlier versions wrote and named must keep working."""
