module bellwether.dev/clients/go

go 1.27.0
