module bellwether.dev/tests/clients/actor

go 1.27.0

require bellwether.dev/clients/go v0.7.0

replace bellwether.dev/clients/go => ../../../../clients/go
